package translation

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLocaleIsTheFirstVariableThatIsSet(t *testing.T) {
	for _, c := range []struct {
		env  map[string]string
		want string
	}{
		{map[string]string{}, ""},
		{map[string]string{"LANG": "zh_CN.UTF-8"}, "zh"},
		{map[string]string{"LANG": "zh-Hans"}, "zh"},
		{map[string]string{"LANG": "en_US.UTF-8", "LC_MESSAGES": "zh_TW"}, "zh"},
		{map[string]string{"LANG": "zh_CN.UTF-8", "LC_MESSAGES": "zh_CN", "LC_ALL": "C.UTF-8"}, "C"},
	} {
		getenv := func(name string) string { return c.env[name] }
		assert.Equal(t, c.want, Locale(getenv), "the language of %v", c.env)
	}
}

func TestVersionIsTheBeginningOfGitsHash(t *testing.T) {
	assert.Equal(t, "ce013625030b", Version([]byte("hello\n")))
}
