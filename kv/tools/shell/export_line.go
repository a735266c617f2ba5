// Parsing one line of an export. Package json alone would replace invalid text, keep the last of
// two fields with the same name, and ignore a misspelt field. Each of those would store something
// other than what the file says, so parsePair rejects them.

package shell

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"tinykv/kv/client"
	"tinykv/kv/txn"
)

// exportLine is one line of an export.
type exportLine struct {
	Key         field `json:"key"`
	KeyBase64   field `json:"key_base64"`
	Value       field `json:"value"`
	ValueBase64 field `json:"value_base64"`
	TTL         field `json:"ttl"`
}

// field is the JSON text of a field's value, or nil if the field is absent or null.
type field []byte

// UnmarshalJSON implements json.Unmarshaler.
func (f *field) UnmarshalJSON(text []byte) error {
	if *f != nil {
		return errors.New("a field appears twice")
	}
	if string(text) != "null" {
		*f = bytes.Clone(text)
	}
	return nil
}

const lineExample = `each line must look like {"key":"a","value":"1"}`

// parsePair returns the pair on a line, if a store would accept it.
func parsePair(line []byte) (p client.Pair, err error) {
	switch start := bytes.TrimSpace(line); {
	case bytes.HasPrefix(start, []byte("[")):
		return p, convert("a JSON array", ".[]")
	case !bytes.HasPrefix(start, []byte("{")):
		return p, errors.New("it isn't a JSON object: " + lineExample)
	case !utf8.Valid(line):
		return p, errors.New(`the text isn't UTF-8: convert the file to UTF-8, or put binary data in "value_base64"`)
	}
	var fields exportLine
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&fields); err != nil {
		return p, explainJSON(line, err)
	}
	if len(bytes.TrimSpace(line[decoder.InputOffset():])) > 0 {
		return p, errors.New("text follows the pair: put each pair on a line of its own, without a comma")
	}
	if p.Key, err = parseBytes("key", fields.Key, fields.KeyBase64, txn.MaxKeySize); err != nil {
		return p, err
	}
	if len(p.Key) == 0 {
		return p, errors.New("the key is empty")
	}
	if p.Value, err = parseBytes("value", fields.Value, fields.ValueBase64, txn.MaxValueSize); err != nil {
		return p, err
	}
	p.TTL, err = parseSeconds(fields.TTL)
	return p, err
}

// etcdFilter converts one of etcd's pairs, which has no "value" if the value is empty.
const etcdFilter = `{key_base64: .key, value_base64: (.value // "")}`

// foreignFormats lists what other commands write: a field that identifies each format, and the jq
// filter that converts it. Merely removing the extra fields would store base64 as text.
var foreignFormats = []struct{ field, what, filter string }{
	{"flags", "from consul, with the value in base64", `{key, value_base64: (.value // "")}`},
	{"kvs", "from etcdctl, in base64", ".kvs[] | " + etcdFilter},
	{"mod_revision", "from etcdctl, in base64", etcdFilter},
	{"pairs", "the result of a scan", ".pairs[]"},
}

// explainJSON adds the repair to an error from decoding a line.
func explainJSON(line []byte, err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the object doesn't end on this line; unless the file was cut off, %w",
			convert("JSON on several lines", "."))
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(line, &fields) // invalid JSON has no fields
	for _, format := range foreignFormats {
		if fields[format.field] != nil {
			return convert(format.what, format.filter)
		}
	}
	cause := fmt.Sprintf("%.100s", strings.TrimPrefix(err.Error(), "json: "))
	if strings.HasPrefix(cause, "unknown field") {
		return fmt.Errorf(`%s: use "key", "value" and "ttl", or "key_base64" and "value_base64" for base64`, cause)
	}
	return fmt.Errorf("%s: %s", cause, lineExample)
}

// convert returns the error for JSON that a jq filter turns into an export.
func convert(what, filter string) error {
	return fmt.Errorf("it is %s: convert the file with jq -c '%s'", what, filter)
}

// parseBytes returns the bytes in a field or in its _base64 counterpart.
func parseBytes(name string, text, encoded field, limit int) (b []byte, err error) {
	switch {
	case (text == nil) == (encoded == nil):
		return nil, fmt.Errorf(`there must be exactly one of "%s" and "%[1]s_base64", and null counts as none`, name)
	case text != nil:
		b, err = parseString(text)
	default:
		if b, err = parseString(encoded); err == nil {
			b, err = parseBase64(b)
		}
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("the %s is invalid: %w", name, err)
	case len(b) > limit:
		return nil, fmt.Errorf("the %s has %d bytes, but the maximum is %d", name, len(b), limit)
	}
	return b, nil
}

func parseBase64(text []byte) ([]byte, error) {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return nil, fmt.Errorf("%w: use the standard alphabet, with + and /, and pad it with =", err)
	}
	return b, nil
}

// parseString returns the text of a JSON string.
func parseString(f field) ([]byte, error) {
	if f[0] != '"' {
		return nil, errors.New("it must be a string, in double quotes (jq's tostring makes one)")
	}
	if !bytes.Contains(f, []byte(`\`)) {
		return f[1 : len(f)-1], nil
	}
	var text string
	if err := json.Unmarshal(f, &text); err != nil {
		return nil, err
	}
	if half := loneSurrogate(f); half != nil {
		return nil, fmt.Errorf("%s is half of a character: use base64 for bytes that aren't UTF-8", half)
	}
	return []byte(text), nil
}

// unitLength is the length of the escape for a UTF-16 code unit.
const unitLength = len(`\u0000`)

// loneSurrogate returns the first escape in a valid JSON string that is a surrogate without a
// partner, or nil.
func loneSurrogate(text []byte) []byte {
	for {
		at := bytes.IndexByte(text, '\\')
		if at < 0 {
			return nil
		}
		text = text[at:]
		switch unit := unitAt(text); {
		case !utf16.IsSurrogate(unit):
			text = text[2:] // the second byte may be a backslash
		case utf16.DecodeRune(unit, unitAt(text[unitLength:])) == utf8.RuneError:
			return text[:unitLength]
		default:
			text = text[2*unitLength:]
		}
	}
}

// unitAt returns the code unit whose escape begins the rest of a valid JSON string, or else 0.
func unitAt(text []byte) rune {
	if !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0
	}
	unit, _ := strconv.ParseUint(string(text[2:unitLength]), 16, 16) // valid JSON has four digits here
	return rune(unit)
}

// parseSeconds returns a time to live, which other tools may have rewritten as "60" or 60.0. If it
// is absent or 0, the pair never expires.
func parseSeconds(f field) (time.Duration, error) {
	if f == nil {
		return 0, nil
	}
	seconds, err := strconv.ParseUint(strings.TrimSuffix(strings.Trim(string(f), `"`), ".0"), 10, 64)
	if err != nil || seconds > maxTTL {
		return 0, fmt.Errorf(`"ttl" must be a whole number of seconds up to %d, or 0 for a pair that never expires`,
			maxTTL)
	}
	return time.Duration(seconds) * time.Second, nil
}
