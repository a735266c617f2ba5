// The allowed import directions between our packages, and the test that enforces them.

package repocheck

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// directions lists which of our packages each package may import, by path relative to the module. A
// name ending in "/..." matches the package and everything under it. A package with an empty list
// imports none of our packages.
//
// The base packages (raft, kv/engine, kv/region, scheduler/tso) import none of our packages.
// Packages that do network and disk I/O build on them. The main programs import everything they
// wire together.
var directions = map[string][]string{
	"internal/browser":         {"internal/prerequisite"},
	"internal/editor":          {},
	"internal/explain":         {"internal/simkit", "internal/editor"},
	"internal/load":            {},
	"internal/prerequisite":    {},
	"internal/screen":          {},
	"internal/screen/help":     {"internal/screen"},
	"internal/simkit":          {"internal/style", "internal/tracedir"},
	"internal/style":           {},
	"internal/sys/atomicfile":  {"internal/sys/tilde"},
	"internal/sys/clock":       {},
	"internal/sys/delay":       {},
	"internal/sys/dial":        {},
	"internal/sys/failpoint":   {},
	"internal/sys/filelock":    {},
	"internal/sys/growth":      {},
	"internal/sys/launcher":    {},
	"internal/sys/listener":    {},
	"internal/sys/loglimit":    {},
	"internal/sys/memlimit":    {},
	"internal/sys/tilde":       {},
	"internal/sys/virtualtime": {},
	"internal/tracedir":        {},
	"internal/wording":         {},

	"raft":          {},
	"raft/rafttest": {"raft", "internal/simkit"},

	"proto":             {},
	"proto/generate":    {"proto/..."},
	"proto/metapb":      {},
	"proto/eraftpb":     {},
	"proto/errorpb":     {"proto/metapb"},
	"proto/deadlock":    {},
	"proto/kvrpcpb":     {"proto/metapb", "proto/errorpb", "proto/deadlock"},
	"proto/pdpb":        {"proto/metapb", "proto/eraftpb"},
	"proto/tipb":        {},
	"proto/coprocessor": {"proto/errorpb", "proto/kvrpcpb"},
	"proto/tikvpb":      {"proto/coprocessor", "proto/metapb", "proto/errorpb", "proto/kvrpcpb"},
	"proto/storepb":     {},

	"proto/brpb":             {"proto/errorpb", "proto/kvrpcpb"},
	"proto/import_sstpb":     {"proto/brpb", "proto/errorpb", "proto/kvrpcpb", "proto/metapb"},
	"proto/meta_storagepb":   {},
	"proto/resource_manager": {},

	"kv/region":              {},
	"kv/region/regionbin":    {"kv/region", "raft"},
	"kv/region/regionpb":     {"kv/region", "proto/metapb", "proto/kvrpcpb"},
	"kv/server/fastcommit":   {"kv/region", "kv/txn"},
	"kv/server/latch":        {},
	"kv/security":            {},
	"kv/server/codec":        {},
	"kv/node/tuning":         {"raft"},
	"kv/node/datadir":        {"internal/sys/atomicfile", "internal/sys/filelock"},
	"kv/engine":              {},
	"kv/engine/internal/...": {"kv/engine", "kv/engine/internal/..."},
	"kv/engine/mem":          {"kv/engine", "kv/engine/internal/..."},
	"kv/engine/pebble":       {"kv/engine", "kv/engine/internal/..."},
	"kv/engine/badger":       {"kv/engine", "kv/engine/internal/..."},
	"kv/engine/open":         {"kv/engine/..."},
	"kv/engine/enginetest":   {"kv/engine", "internal/explain"},

	"kv/raw":               {"kv/engine", "kv/region"},
	"kv/backup":            {},
	"kv/raftstore/command": {"kv/engine", "kv/region"},

	"kv/txn/mvcc/memcomparable": {},
	"kv/txn/mvcc":               {"kv/engine", "kv/txn/mvcc/memcomparable"},
	"kv/txn":                    {"kv/engine", "kv/txn/mvcc"},
	"kv/txn/lockwait":           {"kv/engine", "kv/txn/mvcc", "kv/txn"},
	"kv/txn/deadlock":           {"internal/sys/dial", "kv/txn/lockwait", "proto/storepb"},
	"kv/sim/workload":           {"kv/client", "kv/sim/isolation", "kv/txn/mvcc/memcomparable"},
	"kv/sim/txncluster": {
		"kv/client/percolator", "kv/engine", "kv/region", "kv/server/fastcommit", "kv/txn", "kv/txn/lockwait",
	},
	"kv/sim/isolation":     {},
	"kv/txn/scripttest":    {"kv/engine", "kv/engine/mem", "kv/txn/mvcc", "kv/txn"},
	"kv/client/percolator": {"kv/txn/mvcc", "kv/txn"},
	"kv/sim/txntest": {
		"kv/client/percolator", "kv/engine", "kv/engine/mem", "kv/txn/mvcc", "kv/txn/lockwait", "kv/txn",
		"internal/simkit", "kv/sim/txncluster",
	},

	"kv/coprocessor/table": {"kv/txn/mvcc/memcomparable"},
	"kv/coprocessor/expr":  {"kv/coprocessor/table", "proto/tipb"},
	"kv/coprocessor":       {"kv/coprocessor/...", "kv/engine", "kv/region", "kv/txn", "proto/tipb"},

	"kv/raftstore/raftlog":         {"kv/engine", "raft"},
	"kv/raftstore/raftlog/segment": {"kv/engine", "kv/raftstore/raftlog", "raft"},
	"kv/raftstore/snapshot": {
		"internal/sys/atomicfile", "kv/engine", "kv/region", "kv/region/regionbin", "kv/raftstore/raftlog", "raft",
	},
	"kv/raftstore/replica": {
		"kv/engine", "kv/region", "kv/region/regionbin", "kv/raftstore/command", "kv/raftstore/raftlog",
		"kv/raftstore/snapshot", "raft",
	},
	"kv/raftstore/store": {
		"kv/engine", "kv/region", "kv/raftstore/command", "kv/raftstore/raftlog", "kv/raftstore/snapshot",
		"kv/raftstore/replica", "raft",
	},
	"kv/sim": {
		"kv/client/percolator", "kv/client/routing", "kv/engine", "kv/engine/mem", "kv/txn/mvcc/...", "kv/region",
		"kv/raftstore/command", "kv/raftstore/raftlog", "kv/raftstore/snapshot", "kv/raftstore/replica",
		"kv/raftstore/store", "kv/server/fastcommit", "kv/txn", "kv/txn/lockwait", "kv/sim/isolation",
		"kv/sim/regionmodel", "internal/simkit", "kv/sim/simstore", "kv/sim/txncluster", "raft", "raft/rafttest",
		"scheduler/balance", "scheduler/cluster", "scheduler/tso", "internal/load",
	},
	"kv/raftstore/store/storetest": {
		"kv/engine", "kv/engine/mem", "kv/region", "kv/raftstore/command", "kv/raftstore/raftlog",
		"kv/raftstore/snapshot", "kv/raftstore/replica", "kv/raftstore/store", "kv/sim/simstore", "raft",
		"raft/rafttest",
	},
	"kv/sim/regionmodel": {
		"kv/engine", "kv/region/...", "kv/raftstore/command", "kv/raftstore/raftlog", "kv/raftstore/replica", "raft",
	},
	"kv/sim/simstore": {
		"kv/engine", "kv/engine/mem", "kv/region", "kv/raftstore/raftlog", "kv/raftstore/snapshot",
		"kv/raftstore/replica", "kv/raftstore/store",
	},
	"kv/raftstore/transport": {
		"internal/sys/dial", "kv/region", "kv/raftstore/replica", "kv/raftstore/snapshot", "raft", "proto/storepb",
	},
	"kv/raftstore/recovery": {"kv/raftstore/raftlog", "kv/region", "raft"},
	"kv/raftstore": {
		"kv/raftstore/recovery", "kv/raftstore/command", "kv/engine", "kv/region/...", "kv/raftstore/raftlog",
		"kv/raftstore/snapshot", "kv/raftstore/replica", "kv/raftstore/store", "kv/raftstore/transport",
		"internal/sys/clock", "internal/sys/failpoint", "raft", "proto/...",
	},
	"kv/node/standalone": {"kv/engine", "kv/region/...", "proto/..."},
	"kv/server": {
		"kv/coprocessor", "kv/backup", "kv/engine", "kv/region/...", "kv/raw", "kv/txn/mvcc", "kv/txn/...",
		"kv/server/fastcommit", "kv/server/latch", "kv/server/codec", "proto/...", "internal/sys/atomicfile",
	},
	"kv/client/routing": {"kv/region"},
	"kv/client": {
		"internal/sys/dial", "kv/client/percolator", "kv/client/routing", "kv/txn/mvcc/...", "kv/region/...", "kv/txn",
		"scheduler/client", "proto/...",
	},
	"kv/tools/backup": {
		"kv/backup", "kv/client/...", "internal/sys/atomicfile", "kv/security", "kv/tools/admin", "kv/txn/mvcc",
		"scheduler/client", "scheduler/cluster", "internal/sys/filelock",
	},
	"kv/tools/admin": {
		"kv/node/statusapi", "kv/raftstore/recovery", "internal/sys/failpoint", "kv/region", "kv/security",
		"scheduler/client", "scheduler/cluster", "kv/node/logview", "internal/sys/dial", "proto/storepb",
	},
	"kv/tools/shell": {
		"kv/node/statusapi", "internal/sys/failpoint", "kv/tools/admin", "kv/region", "kv/client", "kv/txn/mvcc/...",
		"kv/txn", "scheduler/client", "scheduler/cluster", "internal/screen", "internal/sys/tilde",
		"internal/sys/atomicfile", "kv/node/logview",
	},
	"kv/node/logview": {
		"internal/screen", "kv/engine", "kv/engine/pebble", "kv/node/datadir", "kv/raftstore/command",
		"kv/raftstore/raftlog/...", "kv/raftstore/replica", "kv/raw", "kv/txn/mvcc", "proto/storepb", "raft",
	},
	"kv/node/statusapi": {"kv/raftstore/recovery", "kv/security"},
	"kv/node": {
		"kv/client", "kv/engine/...", "kv/node/...", "kv/raftstore/...", "kv/region", "kv/security", "kv/server",
		"internal/sys/...", "kv/txn/...", "raft", "proto", "proto/kvrpcpb", "proto/tikvpb", "scheduler/balance",
		"scheduler/client", "scheduler/cluster", "scheduler/node",
	},
	"kv/tools/play": {
		"kv/node/statusapi", "internal/sys/launcher", "kv/tools/admin", "internal/sys/listener", "scheduler/balance",
		"scheduler/client", "scheduler/node", "scheduler/server", "internal/sys/delay", "internal/sys/loglimit",
	},
	"kv/tools/tidb": {"internal/screen", "internal/sys/launcher"},
	"kv/tools/play/page": {
		"kv/node/statusapi", "internal/style", "kv/tools/admin", "kv/tools/play", "kv/region", "kv/tools/shell",
		"scheduler/client", "scheduler/server",
	},
	"kv/cmd/tinykv": {
		"kv/tools/backup", "kv/coprocessor", "internal/sys/listener", "internal/sys/launcher", "kv/tools/admin",
		"kv/client", "kv/engine/open", "kv/node", "kv/tools/play", "kv/tools/play/page", "kv/tools/tidb", "kv/security",
		"kv/tools/shell", "raft", "internal/sys/atomicfile", "internal/sys/memlimit", "scheduler/node",
		"scheduler/server", "internal/screen/...", "kv/node/tuning", "internal/sys/tilde", "scheduler/client",
		"internal/sys/loglimit", "kv/node/datadir", "kv/node/logview",
	},

	"scheduler/tso":                 {},
	"scheduler/cluster":             {"kv/region"},
	"scheduler/balance":             {"kv/region", "scheduler/cluster"},
	"scheduler/balance/balancetest": {"kv/region", "scheduler/balance", "scheduler/cluster"},
	"scheduler/sim": {
		"kv/region", "scheduler/balance/...", "scheduler/cluster", "internal/sys/memlimit",
	},
	"scheduler/server": {
		"internal/sys/dial", "scheduler/tso", "scheduler/cluster", "scheduler/balance", "kv/txn/mvcc/...",
		"kv/region/...", "proto/...",
	},
	"scheduler/httpapi": {"scheduler/balance", "scheduler/cluster",
		"scheduler/server", "kv/region", "proto/..."},
	"scheduler/node": {
		"scheduler/balance", "scheduler/cluster", "scheduler/httpapi", "scheduler/server", "internal/sys/atomicfile",
		"internal/sys/clock", "internal/sys/dial", "internal/sys/filelock", "internal/sys/listener", "kv/security",
		"scheduler/node/etcdcheck",
	},
	"scheduler/node/etcdcheck": {"internal/sys/atomicfile"},

	"scheduler/client": {"internal/sys/dial", "scheduler/tso", "scheduler/cluster", "kv/region/...", "proto/..."},

	"labs/...": {
		"labs/...", "internal/screen/...", "internal/style", "internal/sys/listener", "internal/sys/tilde",
		"internal/sys/filelock", "internal/sys/atomicfile", "internal/tracedir",
	},
	"labs/scene": {"internal/screen", "internal/style"},
	"labs/scene/...": {
		"labs/...", "raft", "raft/rafttest", "kv/...", "scheduler/balance", "scheduler/cluster", "internal/...",
	},
	"labs/tests/script":  {"internal/explain", "internal/tracedir", "labs/scene/...", "kv/txn/scripttest"},
	"labs/tests/...":     {"labs/tests/...", "raft", "raft/rafttest", "kv/...", "internal/..."},
	"labs/study/...":     {"labs/study/...", "raft", "raft/rafttest", "kv/...", "internal/..."},
	"labs/textbook/...":  {"labs/textbook/...", "kv/engine", "kv/security", "internal/sys/..."}, // project 6
	"labs/study/request": {},
	"labs/together":      {"kv/sim", "raft", "internal/editor"},
}

// everywhere is the package that any other may import. It only formats keys and counts.
const everywhere = "internal/wording"

// standardOnly lists the packages that import nothing outside the standard library.
var standardOnly = []string{
	"internal/sys/launcher", "raft", "raft/rafttest", "internal/simkit", "kv/region", "scheduler/tso",
	"scheduler/cluster", "scheduler/balance",
}

const (
	thisPackage = "internal/repocheck"
	treeRoot    = "../.." // relative to this package
)

// module is the prefix of our import paths.
var module = strings.TrimSuffix(reflect.TypeFor[graph]().PkgPath(), thisPackage)

// Only the main program tinykv, the course and the tools themselves may import a package under
// kv/tools. This test checks the table rather than the code, because a name such as "kv/..." would
// accidentally allow these imports.
func TestDatabaseMayNotImportTheTools(t *testing.T) {
	for pkg, allowed := range directions {
		if pkg == "kv/cmd/tinykv" || strings.HasPrefix(pkg, "kv/tools/") || strings.HasPrefix(pkg, "labs/") {
			continue
		}
		for tool := range directions {
			if strings.HasPrefix(tool, "kv/tools/") {
				assert.False(t, matches(allowed, tool),
					"the table lets %s import %s: move what they share down", pkg, tool)
			}
		}
	}
}

// The shared packages are below all top-level directories, Raft is below the database, and the
// course is above it. This test keeps exceptions out of the table.
func TestSharedPackagesAndTopFoldersImportOnlyDownwards(t *testing.T) {
	below := map[string][]string{
		"internal":  {"internal/..."},
		"proto":     {"proto/..."},
		"raft":      {"internal/...", "raft/..."},
		"scheduler": {"internal/...", "proto/...", "scheduler/...", "kv/region/...", "kv/security", "kv/txn/mvcc/..."},
		"kv":        {"internal/...", "proto/...", "raft/...", "scheduler/...", "kv/..."},
		"labs":      {"internal/...", "proto/...", "raft/...", "scheduler/...", "kv/...", "labs/..."},
	}
	for pkg, allowed := range directions {
		top, _, _ := strings.Cut(pkg, "/")
		assert.Contains(t, below, top, "%s is outside the top folders that have Go code", pkg)
		for _, imported := range allowed {
			assert.True(t, matches(below[top], imported),
				"the table lets %s import %s: move what they share to internal", pkg, imported)
		}
	}
}

func TestImportsFollowTheDirections(t *testing.T) {
	t.Chdir(treeRoot)
	seen := map[string]bool{}
	for _, f := range sourceFiles(t) {
		pkg := filepath.ToSlash(filepath.Dir(f))
		key, known := entryOf(pkg)
		if !assert.True(t, known,
			"%s, package %s is not in the table of directions, decide what it may import, and add a line", f, pkg) {
			continue
		}
		seen[key] = true
		for _, imported := range importsOf(t, f) {
			checkImport(t, f, pkg, imported, directions[key])
		}
	}
	for pkg := range directions {
		assert.True(t, seen[pkg], "the table of directions has %s, but there is no such package, remove its line", pkg)
	}
}

// All network connections and HTTP servers must be created by the helpers in internal/sys and
// kv/security. The library defaults are wrong for a cluster: a connection would go through the
// proxy in HTTPS_PROXY, and a server would accept requests from any website the user has open.
func TestConnectionsAndServersAreMadeInOnePlace(t *testing.T) {
	t.Chdir(treeRoot)
	// instead maps each forbidden piece of code to the helper that replaces it.
	instead := map[string]string{
		"grpc.NewClient(":       "dial.GRPC",
		"http.DefaultClient":    "security.TLS.Transport",
		"http.DefaultTransport": "security.TLS.Transport",
		"http.Get(":             "security.TLS.Transport",
		"http.Post(":            "security.TLS.Transport",
		"http.Client{}":         "security.TLS.Transport",
		"http.Server{":          "listener.NewHTTPServer",
		" http.Serve(":          "listener.NewHTTPServer",
		"http.ListenAndServe":   "listener.NewHTTPServer",
	}
	for _, f := range sourceFiles(t) {
		isHelper := strings.HasPrefix(f, "internal/sys/") || strings.HasPrefix(f, "kv/security/")
		if isHelper || strings.HasPrefix(f, "labs/study/") {
			// The programs in labs/study connect only to 127.0.0.1, for which Go uses no proxy.
			continue
		}
		text, err := os.ReadFile(f)
		require.NoError(t, err)
		for call, ours := range instead {
			assert.False(t, strings.Contains(string(text), call), "%s has %s: use %s", f, call, ours)
		}
	}
}

// It is easy to forget a sync, a link or a mode when replacing a file.
func TestFilesAreReplacedInOnePlace(t *testing.T) {
	t.Chdir(treeRoot)
	for _, f := range sourceFiles(t) {
		text, err := os.ReadFile(f)
		require.NoError(t, err)
		if path.Dir(f) != "internal/sys/atomicfile" {
			assert.False(t, strings.Contains(string(text), "os.Rename("), "%s has os.Rename: use atomicfile", f)
		}
	}
}

// A test that calls synctest.Test directly can crash the race detector, but so rarely that its
// author wouldn't notice. virtualtime.Test prevents the crash, so all tests must use it.
func TestVirtualTimeIsStartedInOnePlace(t *testing.T) {
	t.Chdir(treeRoot)
	for _, f := range goFiles(t) {
		if slices.Contains(importsOf(t, f), "testing/synctest") && path.Dir(f) != "internal/sys/virtualtime" {
			text, err := os.ReadFile(f)
			require.NoError(t, err)
			assert.False(t, strings.Contains(string(text), "synctest.Test("),
				"%s has synctest.Test: use virtualtime.Test of internal/sys", f)
		}
	}
}

// checkImport fails the test if a file in package pkg has an import that the tables forbid. allowed
// is the package's entry in directions.
func checkImport(t *testing.T, file, pkg, imported string, allowed []string) {
	t.Helper()
	own, isOurs := strings.CutPrefix(imported, module)
	switch {
	case isOurs && own != everywhere && !matches(allowed, own):
		t.Errorf("%s: %s may not import %s; it may import %v", file, pkg, own, allowed)
	case !isOurs && isLibrary(imported) && slices.Contains(standardOnly, pkg):
		t.Errorf("%s: %s imports %s, but may use the standard library only", file, pkg, imported)
	}
}

// sourceFiles lists this module's non-test Go files. Tests may import anything.
func sourceFiles(t *testing.T) []string {
	t.Helper()
	return slices.DeleteFunc(goFiles(t), func(f string) bool { return strings.HasSuffix(f, "_test.go") })
}

// goFiles lists this module's Go files, including tests. It skips this package, hidden directories,
// testdata and nested modules.
func goFiles(t *testing.T) []string {
	t.Helper()
	var files []string
	err := filepath.WalkDir(".", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if p == "." {
				return nil
			}
			ignoredByGo := strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata"
			if ignoredByGo || hasOwnModule(p) {
				return filepath.SkipDir
			}
			return nil
		}
		if strings.HasSuffix(p, ".go") && filepath.Dir(p) != thisPackage {
			files = append(files, p)
		}
		return nil
	})
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(files), 20) // a walk that finds almost no files would check nothing
	return files
}

func hasOwnModule(dir string) bool {
	found, _ := filepath.Glob(filepath.Join(dir, "go.mod"))
	return len(found) > 0
}

func importsOf(t *testing.T, file string) []string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	require.NoError(t, err)
	var paths []string
	for _, spec := range parsed.Imports {
		p, err := strconv.Unquote(spec.Path.Value)
		require.NoError(t, err)
		paths = append(paths, p)
	}
	return paths
}

// entryOf returns the key in directions that applies to a package, and whether there is one. The
// key is the package's own path, or else the nearest enclosing name ending in "/...".
func entryOf(pkg string) (string, bool) {
	if _, ok := directions[pkg]; ok {
		return pkg, true
	}
	for dir := pkg; dir != "."; dir = path.Dir(dir) {
		if _, ok := directions[dir+"/..."]; ok {
			return dir + "/...", true
		}
	}
	return "", false
}

// matches reports whether any of the allowed names matches pkg.
func matches(allowed []string, pkg string) bool {
	for _, name := range allowed {
		prefix, isTree := strings.CutSuffix(name, "/...")
		inTree := isTree && strings.HasPrefix(pkg, prefix+"/")
		if pkg == prefix || inTree {
			return true
		}
	}
	return false
}

// isLibrary reports whether an import is outside the standard library, that is, whether its first
// path element contains a dot.
func isLibrary(imported string) bool {
	first, _, _ := strings.Cut(imported, "/")
	return strings.Contains(first, ".")
}
