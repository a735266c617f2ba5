// Regular expressions. MongoDB uses PCRE. Go's parser rejects the features that only PCRE has, such
// as lookaround and backreferences. This file handles the syntax that both accept with different
// meanings:
//
//	$            also matches before a final newline
//	^ with m     doesn't match after a final newline
//	\s, \S, \v   \s includes the vertical tab, and \v is any vertical space

package main

import (
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// regex compiles $regex. operand is a string or a bson.Regex, and options is the value of
// $options. The condition holds for a matching string and for a stored regular expression equal to
// this one.
func (a *arguments) regex(operand, options any) condition {
	re := regexOf(operand, options)
	matches, err := compilePCRE(withFlags(re))
	valid := is[string](operand) || is[bson.Regex](operand)
	validFlags := strings.Trim(re.Options, "ims") == "" && (is[string](options) || options == missing{})
	if !valid || !validFlags || err != nil {
		a.fail(badValue.errorf("invalid or unsupported regular expression /%.100s/%.10s", re.Pattern, re.Options))
	}
	return anyValue(func(v any) bool {
		text, isString := v.(string)
		return (isString && matches(text)) || v == re
	})
}

// regexOf combines the operands of $regex and $options.
func regexOf(operand, options any) bson.Regex {
	re, isRegex := operand.(bson.Regex)
	if !isRegex {
		re.Pattern, _ = operand.(string)
	}
	flags, _ := options.(string)
	re.Options = flags + re.Options
	return re
}

func withFlags(re bson.Regex) string { return "(?" + re.Options + ")" + re.Pattern }

// literalPrefix returns a text with which all strings that match begin. It may be empty.
func literalPrefix(re bson.Regex) string {
	tree, err := syntax.Parse(patternItem.ReplaceAllStringFunc(withFlags(re), withPCRESpaces), syntax.Perl)
	if err != nil || tree.Op != syntax.OpConcat || len(tree.Sub) < 2 {
		return "" // arguments.regex reports the error
	}
	anchor, literal := tree.Sub[0], tree.Sub[1]
	if anchor.Op != syntax.OpBeginText || literal.Op != syntax.OpLiteral || literal.Flags&syntax.FoldCase != 0 {
		return ""
	}
	prefix, _, _ := strings.Cut(string(literal.Rune), string(utf8.RuneError)) // it matches any invalid byte
	return prefix
}

// compilePCRE returns a function that reports whether a text contains a match.
func compilePCRE(pattern string) (func(text string) bool, error) {
	pattern = patternItem.ReplaceAllStringFunc(pattern, withPCRESpaces)
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return nil, err
	}
	markDollars(tree)
	program, err := syntax.Compile(tree.Simplify())
	return func(text string) bool {
		if strings.HasSuffix(text, "\n") {
			return matchWithFinalNewline(program, text)
		}
		return re.MatchString(text)
	}, err
}

// patternItem matches quoted text (\Q...\E), an escape, or a class in brackets.
var patternItem = regexp.MustCompile(`(?s)\\Q.*?(\\E|$)|\\.|\[\^?\]?(\[:\^?\w+:\]|\\.|[^]])*\]`)

// spaceClasses spells out PCRE's space classes for use inside brackets.
var spaceClasses = strings.NewReplacer(
	`\\`, `\\`, `\s`, `[:space:]`, `\S`, `[:^space:]`, `\v`, `\n-\r\x{85}\x{2028}\x{2029}`)

// withPCRESpaces rewrites the space classes in a match of patternItem.
func withPCRESpaces(item string) string {
	switch {
	case item[0] == '[':
		return spaceClasses.Replace(item)
	case item == `\s`, item == `\S`, item == `\v`:
		return "[" + spaceClasses.Replace(item) + "]"
	}
	return item
}

// markDollars replaces each single-line $ with an empty group 0, because the compiled program would
// otherwise not distinguish it from \z. No real group has that number.
func markDollars(re *syntax.Regexp) {
	if re.Op == syntax.OpEndText && re.Flags&syntax.WasDollar != 0 {
		*re = syntax.Regexp{Op: syntax.OpCapture, Sub: []*syntax.Regexp{{Op: syntax.OpEmptyMatch}}}
	}
	for _, sub := range re.Sub {
		markDollars(sub)
	}
}

// matchWithFinalNewline runs a program on a text that ends with a newline. Like package regexp, it
// follows all paths through the program together, so its time is linear in the length of the text.
func matchWithFinalNewline(program *syntax.Prog, text string) bool {
	visited := make([]int, len(program.Inst)) // 1 + the last position at which each instruction ran
	var current, next []uint32                // the instructions to run at this position and the next
	before := rune(-1)
	for at := 0; at <= len(text); {
		char, size := utf8.DecodeRuneInString(text[at:])
		holds := syntax.EmptyOpContext(before, char)
		if at == len(text) {
			holds = syntax.EmptyOpContext(before, -1) &^ syntax.EmptyBeginLine
		}
		current = append(current, uint32(program.Start)) // a match may begin anywhere
		for i := 0; i < len(current); i++ {
			if visited[current[i]] == at+1 {
				continue
			}
			visited[current[i]] = at + 1
			switch inst := &program.Inst[current[i]]; inst.Op {
			case syntax.InstMatch:
				return true
			case syntax.InstAlt:
				current = append(current, inst.Out, inst.Arg)
			case syntax.InstNop, syntax.InstCapture:
				isDollar := inst.Op == syntax.InstCapture && inst.Arg < 2 // the two ends of group 0
				if !isDollar || at >= len(text)-1 {
					current = append(current, inst.Out)
				}
			case syntax.InstEmptyWidth:
				if syntax.EmptyOp(inst.Arg)&^holds == 0 {
					current = append(current, inst.Out)
				}
			default:
				if inst.MatchRune(char) {
					next = append(next, inst.Out)
				}
			}
		}
		current, next = next, current[:0]
		before = char
		at += max(size, 1)
	}
	return false
}
