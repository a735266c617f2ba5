// Tests on the real course. With -v, TestPagesAreShort prints the size of each page.

package given

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tinykv/labs/course"
	"tinykv/labs/internal/gofile"
	"tinykv/labs/internal/overlay"
	"tinykv/labs/internal/starter"
)

// realCode loads the course once for all tests.
var realCode = sync.OnceValues(func() (*Code, error) {
	reference, err := overlay.Read("../../..")
	if err != nil {
		return nil, err
	}
	return Load(reference, course.Stages())
})

func pageOf(t *testing.T, id string) (*Code, Page) {
	t.Helper()
	code, err := realCode()
	require.NoError(t, err)
	s, _ := course.ByID(id)
	page, err := code.Page(s)
	require.NoError(t, err)
	return code, page
}

func textOf(t *testing.T, id string) string {
	_, page := pageOf(t, id)
	return page.Markdown(nil)
}

// declarationsOf returns the declarations in sections, excluding the rules.
func declarationsOf(sections ...Section) (all []Declaration) {
	for _, section := range sections {
		for _, g := range section.Groups {
			if g.Title != rulesTitle {
				all = append(all, g.Declarations...)
			}
		}
	}
	return all
}

// parseText parses the text of a declaration, as a reader would.
func parseText(t *testing.T, d Declaration) ast.Decl {
	file, err := parser.ParseFile(token.NewFileSet(), d.File, "package p\n"+d.Text, parser.ParseComments)
	require.NoError(t, err, d.Text)
	require.Len(t, file.Decls, 1, d.Text)
	return file.Decls[0]
}

// namesOn returns every name declared in the text of sections.
func namesOn(t *testing.T, sections ...Section) (names []Name) {
	for _, d := range declarationsOf(sections...) {
		for _, name := range namesOf(path.Dir(d.File), parseText(t, d)) {
			names = append(names, name.Name)
		}
	}
	return names
}

func TestEachNameOnAPageExistsInTheStarter(t *testing.T) {
	for _, s := range course.Stages() {
		code, page := pageOf(t, s.ID)
		for _, name := range namesOn(t, page.Sections...) {
			isGiven, err := code.IsGiven(name)
			require.NoError(t, err)
			assert.True(t, isGiven, "the page of %s has %s, which the starter lacks", s.ID, name)
		}
	}
}

func TestSolutionsRelyOnGivenFieldsButNotOnHelpers(t *testing.T) {
	code, page := pageOf(t, "2cb")
	names, err := code.ReliedOn(page.Stage)
	require.NoError(t, err)
	const store = "kv/raftstore/store"
	assert.Contains(t, names, Name{Dir: store, Top: "peer", Member: "syncWanted"})
	assert.NotContains(t, names, Name{Dir: store, Top: "coveredPeer", Member: "peer"}, "the student declares it")
}

func TestFunctionsHaveCommentsAndNoBodies(t *testing.T) {
	for _, s := range course.Stages() {
		_, page := pageOf(t, s.ID)
		for _, d := range declarationsOf(page.Sections...) {
			if f, ok := parseText(t, d).(*ast.FuncDecl); ok {
				assert.Nil(t, f.Body, "%s: %s", s.ID, d.FirstLine)
				isGenerated := strings.HasSuffix(d.File, ".pb.go")
				assert.True(t, f.Doc != nil || isGenerated, "%s: give %s in %s a comment", s.ID, f.Name, d.File)
			}
		}
	}
}

func TestAllThatAContractLinksToIsInItsSectionOrAnEarlierOne(t *testing.T) {
	for _, s := range course.Stages() {
		code, page := pageOf(t, s.ID)
		shown := map[string]bool{}
		for _, f := range s.Functions { // the student reads these in the stage's files
			shown[f.Name] = true
		}
		for _, section := range page.Sections {
			for _, name := range namesOn(t, section) {
				shown[name.String()] = true
			}
			for _, f := range section.Functions {
				for _, name := range code.linked(f) {
					assert.True(t, shown[name.String()], "%s: the section of %s lacks %s", s.ID, f.Name, name)
				}
			}
		}
	}
}

// functionsOf returns the names of each section's functions.
func functionsOf(page Page) (names []string) {
	for _, section := range page.Sections {
		names = append(names, section.names())
	}
	return names
}

func TestSectionsFollowTheTasks(t *testing.T) {
	_, page := pageOf(t, "2ba")
	want := []string{"engineLog.stageAppend", "Replica.persist", "Store.effects", "Store.finishTurn"}
	assert.Equal(t, want, functionsOf(page))
}

func TestFunctionThatNeedsNothingNewSharesASection(t *testing.T) {
	_, page := pageOf(t, "2aa")
	assert.Contains(t, functionsOf(page), "raft.countVotes, raft.handleVoteResp")
}

func TestSectionHasWhatTheHelpersOfItsFunctionUse(t *testing.T) {
	_, page := pageOf(t, "3ba")
	add := Name{Dir: "kv/raftstore/store", Top: "Store", Member: "add"}
	require.Equal(t, "Store.targetPeer", page.Sections[1].names())
	assert.Contains(t, namesOn(t, page.Sections[1]), add, "only the helper createPeer calls it")
}

func TestSectionHasTheExerciseOfAnotherFileThatItsFunctionCalls(t *testing.T) {
	_, page := pageOf(t, "4d")
	assert.Contains(t, namesOn(t, page.Sections[0]), Name{Dir: "kv/client/percolator", Top: "resolve"})
}

func TestNoNameIsTwiceOnAPage(t *testing.T) {
	for _, s := range course.Stages() {
		_, page := pageOf(t, s.ID)
		seen := map[Name]bool{}
		for _, name := range namesOn(t, page.Sections...) {
			assert.False(t, seen[name], "the page of %s repeats %s", s.ID, name)
			seen[name] = true
		}
	}
}

func TestMethodsAreSortedByNameAndNotByTheirCalls(t *testing.T) {
	assert.Regexp(t, `(?s)Store\) background\(.*Store\) countLogWrite\(.*Store\) send\(`, textOf(t, "2ba"))
}

func TestFieldsOfTheSolutionStayHidden(t *testing.T) {
	code, _ := pageOf(t, "1a")
	for _, s := range course.Stages() {
		declarations, err := starter.Declarations(code.reference, s)
		require.NoError(t, err)
		for _, d := range declarations {
			if d.Name == "coveredPeer" {
				assert.NotContains(t, textOf(t, s.ID), d.Text)
				assert.Regexp(t, `type coveredPeer struct ?{\s*(//.*\s*)*}`, textOf(t, s.ID))
				return
			}
		}
	}
	t.Fatal("no stage has coveredPeer: choose another struct whose fields are the student's")
}

func TestStructsAndEnumsAreWholeOnTheirFirstPage(t *testing.T) {
	page := textOf(t, "2ba")
	assert.Contains(t, page, "\tBuffered Durability", "a constant that 2ba doesn't use")
	assert.Regexp(t, `\tOwner +uint64`, page, "a field that 2ba doesn't use")
	assert.Contains(t, page, "type appliedState struct", "a struct that Replica embeds")
}

func TestLargeTypesHaveOnlyTheNeededMembers(t *testing.T) {
	assert.Regexp(t, `type Stats struct {\n\tDataWrites .*\n\t// Other fields are omitted.\n}`, textOf(t, "2ba"))
	page := textOf(t, "2aa")
	assert.Contains(t, page, "// MsgVote requests a vote")
	assert.NotContains(t, page, "MsgReadIndexResp")
}

func TestLaterPageNamesThePageThatHasTheUnusedFields(t *testing.T) {
	page := textOf(t, "3bb")
	assert.NotRegexp(t, `\tOwner +uint64`, page)
	assert.Regexp(t, `type State struct {[^}]*// More: make read STAGE=2ba.code\n}`, page)
}

func TestGroupOfErrorsHasOnlyTheUsedOnes(t *testing.T) {
	page := textOf(t, "3aa")
	assert.Contains(t, page, "\tErrBadTransfer ")
	assert.NotContains(t, page, "\tErrCompacted ")
}

// commentsOf returns the comment for each name in a declaration, or "" if the name has none.
func commentsOf(dir string, d ast.Decl) map[Name]string {
	at := map[token.Pos]string{}
	add := func(ids []*ast.Ident, above, after *ast.CommentGroup) {
		for _, id := range ids {
			at[id.Pos()] = strings.Join(strings.Fields(above.Text()+after.Text()), " ")
		}
	}
	for node := range ast.Preorder(d) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			add([]*ast.Ident{node.Name}, node.Doc, nil)
		case *ast.TypeSpec:
			if group, ok := d.(*ast.GenDecl); ok {
				add([]*ast.Ident{node.Name}, cmp.Or(node.Doc, group.Doc), nil)
			}
		case *ast.ValueSpec:
			if group, ok := d.(*ast.GenDecl); ok {
				add(node.Names, cmp.Or(node.Doc, group.Doc), node.Comment)
			}
		case *ast.Field:
			add(gofile.FieldNames(node), node.Doc, node.Comment)
		}
	}
	comments := map[Name]string{}
	for _, name := range namesOf(dir, d) {
		comments[name.Name] = at[name.pos]
	}
	return comments
}

func TestPageHasEachNameThatTheStageReliesOnWithItsComment(t *testing.T) {
	for _, s := range course.Stages() {
		code, page := pageOf(t, s.ID)
		shown := map[Name]string{}
		for _, d := range declarationsOf(page.Sections...) {
			maps.Copy(shown, commentsOf(path.Dir(d.File), parseText(t, d)))
		}
		written := map[Name]string{}
		for _, d := range declarationsOf(page.Sections...) {
			dir := path.Dir(d.File)
			isIn := func(file *ast.File) bool { return code.fset.File(file.Pos()).Name() == d.File }
			file := code.parsed[dir][slices.IndexFunc(code.parsed[dir], isIn)]
			for _, d := range file.Decls {
				maps.Copy(written, commentsOf(dir, d))
			}
		}
		names, err := code.ReliedOn(s)
		require.NoError(t, err)
		for _, name := range names {
			isContract := func(f course.Function) bool { return f.Name == name.String() }
			if slices.ContainsFunc(s.Functions, isContract) || name.Member == "String" || name.Member == "Error" {
				continue // the contracts are in the stage's files, and every reader knows these methods
			}
			comment, isShown := shown[name]
			assert.True(t, isShown, "the page of %s lacks %s", s.ID, name)
			assert.Equal(t, written[name], comment, "the comment of %s on the page of %s", name, s.ID)
		}
	}
}

func TestDiagramInACommentKeepsItsLayout(t *testing.T) {
	assert.Regexp(t, "compaction.\n//\n//\ttruncated +target +last\n//\t │ to truncate", textOf(t, "2cb"))
}

func TestErrorTypeSaysWhetherItIsAPointer(t *testing.T) {
	assert.Contains(t, textOf(t, "2bb"), "// The error is a pointer: *StaleCommandError.")
}

func TestCitedRulesAreQuotedWhole(t *testing.T) {
	page := textOf(t, "2cb")
	assert.Regexp(t, `// R6 - Compaction\.[^`+"`"+`]*in the data engine\.`, page)
	assert.NotContains(t, page, "R12 - ")
}

func TestFilesLinkToTheLinesOfTheReadersTree(t *testing.T) {
	_, page := pageOf(t, "2ba")
	tree := overlay.Files{"raft/types.go": []byte("package raft\n\ntype Entry struct {\n")}
	assert.Contains(t, page.Markdown(tree), "[`raft/types.go`](../../raft/types.go#L3)")
}

// word matches a word of prose or code, but not a lone "//" or "}".
var word = regexp.MustCompile(`\S*\w\S*`)

func countWords(text string) int { return len(word.FindAllString(text, -1)) }

func TestPagesAreShort(t *testing.T) {
	const maxWords = 5000 // a longer page needs a better rule, or its stage needs fewer ideas
	t.Log("stage   page   files")
	for _, s := range course.Stages() {
		code, page := pageOf(t, s.ID)
		files := map[string]bool{}
		fileWords := 0
		for _, d := range declarationsOf(page.Sections...) {
			if !files[d.File] {
				files[d.File] = true
				fileWords += countWords(string(code.starter[d.File]))
			}
		}
		words := countWords(page.Markdown(nil))
		t.Logf("%-5s %6d %7d", s.ID, words, fileWords)
		assert.LessOrEqual(t, words, maxWords, s.ID)
	}
}
