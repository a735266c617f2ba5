// Machine faults and busy machines.

package grade

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Each case has the output of a failed build and part of the remedy that buildFault must suggest.
// want is "" if the code is at fault rather than the machine.
func TestBuildFault(t *testing.T) {
	const module = "tinykv"
	for _, c := range []struct{ output, want string }{
		{
			"# tinykv/kv/raw\nkv/raw/get.go:3:25: cannot use \"no space left on device\" (untyped string constant) " +
				"as int value",
			"",
		},
		{"# tinykv/labs/tests/1a.test\nlink: main.f: relocation target main.g not defined", ""},
		{"kv/raw/get.go:5:2: no required module provides package example.com/x; to add it:\n\tgo get example.com/x",
			""},
		{"# tinykv/kv/raw\ncompile: writing output: write $WORK/b001/_pkg_.a: no space left on device",
			"free up disk space"},
		{"tinykv/kv/raw: /usr/lib/go/pkg/tool/linux_amd64/compile: signal: killed", "memory"},
		{"go: go.mod requires go >= 1.99 (running go 1.26.1; GOTOOLCHAIN=local)", "install that version of Go"},
		{
			"# tinykv/kv/raw\nkv/raw/get.go:5:2: module lookup disabled by GOPROXY=off\n" +
				"FAIL\ttinykv/kv/raw [setup failed]",
			"go mod download",
		},
		{"# runtime/cgo\n_cgo_export.c:3:10: fatal error: stdlib.h: No such file or directory", "check the C compiler"},
		{"# runtime/cgo\n_cgo_export.c:3:10: fatal error: error writing to /tmp/x.s: No space left on device",
			"free up disk space"},
		{"go: x@v1.0.0: Get \"https://proxy/x\": dial tcp: lookup proxy: no such host", "go mod download"},
	} {
		output, want := c.output, c.want
		err := buildFault(output, module)
		if want == "" {
			assert.NoError(t, err, output)
			continue
		}
		assert.ErrorContains(t, err, want, output)
		assert.NotContains(t, err.Error(), "\n")
	}
}
