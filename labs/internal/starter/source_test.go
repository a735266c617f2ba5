package starter

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLocalNameHidesATopLevelNameOnlyInItsScope(t *testing.T) {
	for code, isUsed := range map[string]bool{
		"func f() { entry := 0; _ = entry }":                                    false,
		"func f(entry int) { _ = entry }":                                       false,
		"func f(v any) { entry := v.(int); _ = entry }":                         false,
		"func f() { entry := entry; _ = entry }":                                true,
		"func f(v any) { switch entry := v.(type) { case *entry: _ = entry } }": true,
		"type (list[entry any] []entry; queue struct{ head *entry })":           true,
	} {
		file := parseSource("p/p.go", []byte("package p\n"+code))
		assert.False(t, file.isBroken, code)
		assert.Equal(t, isUsed, file.nonLocalNames(file.syntax)["entry"], code)
	}
}
