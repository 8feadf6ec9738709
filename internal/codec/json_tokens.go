// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"
)

// jsonTokens adds lookahead, stricter strings and error messages to the tokenizer of encoding/json.
type jsonTokens struct {
	data []byte
	dec  *json.Decoder
}

func newJSONTokens(data []byte) jsonTokens {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	return jsonTokens{data, dec}
}

const jsonSpace = " \t\r\n"

// ahead returns the input from the next token on. The tokenizer checks the separators when it gets to them.
func (t jsonTokens) ahead() []byte {
	return bytes.TrimLeft(t.data[t.dec.InputOffset():], jsonSpace+",:")
}

// peek returns the first byte of the next token, or 0.
func (t jsonTokens) peek() byte {
	if rest := t.ahead(); len(rest) > 0 {
		return rest[0]
	}
	return 0
}

// more reports whether the array or object has another element. Since Go 1.27, Decoder.More reports one at the end of
// the input too.
func (t jsonTokens) more() bool {
	next := t.peek()
	return next != 0 && next != ']' && next != '}'
}

func (t jsonTokens) beginsWith(name string) bool { return beginsWith(t.ahead(), name) }

// beginsWith reports whether data begins with an object whose first member has the name, without escapes.
func beginsWith(data []byte, name string) bool {
	rest, ok := bytes.CutPrefix(data, []byte("{"))
	return ok && bytes.HasPrefix(bytes.TrimLeft(rest, jsonSpace), []byte(`"`+name+`"`))
}

var errNotUnicode = errors.New(`found invalid UTF-8 or an unpaired surrogate, expected Unicode text: write other bytes as {"` +
	jsonBase64 + `": ...}`)

func (t jsonTokens) token() (json.Token, error) {
	start := t.dec.InputOffset()
	tok, err := t.dec.Token()
	if err != nil {
		return nil, t.syntaxError(err)
	}
	if s, ok := tok.(string); ok && strings.Contains(s, "\ufffd") { // the tokenizer substitutes it for invalid text
		source := strings.ReplaceAll(string(t.data[start:t.dec.InputOffset()]), `\\`, "_")
		written := strings.Count(source, "\ufffd") + strings.Count(strings.ToLower(source), `\ufffd`)
		if !utf8.ValidString(source) || strings.Count(s, "\ufffd") > written {
			return nil, errNotUnicode
		}
	}
	return tok, nil
}

// compact consumes a whole value and returns it without white space.
func (t jsonTokens) compact() ([]byte, error) {
	var raw json.RawMessage
	if err := t.dec.Decode(&raw); err != nil {
		return nil, t.syntaxError(err)
	}
	if !utf8.Valid(raw) {
		return nil, errNotUnicode
	}
	var b bytes.Buffer
	err := json.Compact(&b, raw)
	return b.Bytes(), err
}

func (t jsonTokens) syntaxError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("invalid JSON: unexpected end of input")
	}
	return fmt.Errorf("invalid JSON in line %d: %w", t.line(), err)
}

// line returns the line in which the next token begins.
func (t jsonTokens) line() int {
	rest := bytes.TrimLeft(t.data[t.dec.InputOffset():], jsonSpace)
	return 1 + bytes.Count(t.data[:len(t.data)-len(rest)], []byte("\n"))
}

func (t jsonTokens) end() error {
	if rest := bytes.TrimLeft(t.data[t.dec.InputOffset():], jsonSpace); len(rest) > 0 {
		return fmt.Errorf("found the trailing data %s in line %d, expected the end of the input", excerpt(string(rest)), t.line())
	}
	return nil
}

// delim consumes a bracket or a brace. Here and below, expected is only called for an error.
func (t jsonTokens) delim(want json.Delim, expected func() string) error {
	tok, err := t.token()
	if err == nil && tok != want {
		err = unexpected(tok, expected())
	}
	return err
}

func (t jsonTokens) string(expected func() string) (string, error) {
	tok, err := t.token()
	s, ok := tok.(string)
	if err == nil && !ok {
		err = unexpected(tok, expected())
	}
	return s, err
}

func aString() string { return "a string" }

// object consumes an object. member must consume the value of each member.
func (t jsonTokens) object(expected func() string, member func(name string) error) error {
	if err := t.delim('{', expected); err != nil {
		return err
	}
	for t.more() {
		name, err := t.string(aString)
		if err == nil {
			err = member(name)
		}
		if err != nil {
			return err
		}
	}
	_, err := t.token()
	return err
}

// wrapped consumes an object that begins with the member name, and must have no other.
func (t jsonTokens) wrapped(name string, value func() error) error {
	done := false
	return t.object(nil, func(found string) error {
		if done {
			return fmt.Errorf("found the member %s, expected only one %q", excerpt(found), name)
		}
		done = true
		return value()
	})
}

func (t jsonTokens) wrappedString(name string) (s string, err error) {
	err = t.wrapped(name, func() (err error) {
		s, err = t.string(aString)
		return err
	})
	return s, err
}

func unexpected(tok json.Token, expected string) error {
	found := "null"
	switch tok := tok.(type) {
	case json.Delim:
		found = map[json.Delim]string{'{': "an object", '[': "an array", '}': "the end of the object", ']': "the end of the array"}[tok]
	case string:
		found = "the string " + excerpt(tok)
	case json.Number:
		found = "the number " + strings.ReplaceAll(excerpt(string(tok)), `"`, "")
	case bool:
		found = strconv.FormatBool(tok)
	}
	return fmt.Errorf("found %s, expected %s", found, expected)
}

// excerpt quotes the beginning of s.
func excerpt(s string) string {
	const limit = 64
	if utf8.RuneCountInString(s) > limit {
		return fmt.Sprintf("%.*q...", limit, s)
	}
	return strconv.Quote(s)
}

func memberStep(name string) string { return "[" + excerpt(name) + "]" }
