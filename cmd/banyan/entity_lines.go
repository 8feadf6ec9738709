// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
)

// This file reads and writes the format of export and import: JSON Lines of {"key": KEY, "state": STATE}.

const (
	maxStateText = 64 << 20 // bytes of UTF-8 in a line, or in the file of "entity set"
	recentKeys   = 500_000  // duplicates are found at least this many entities apart
	wantLine     = `want {"key": "...", "state": ...}`
)

// entityLine is a line that is not blank.
type entityLine struct {
	number int
	key    string
	state  []byte
	err    error // the line is invalid, but the next one can be read
}

// formatEntityLine returns a line with its newline.
func formatEntityLine(key string, state []byte) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(struct {
		Key   string          `json:"key"`
		State json.RawMessage `json:"state"`
	}{key, state})
	return b.Bytes(), err
}

// readEntityLines yields the lines of UTF-8 text. It stops with an error if the input as a whole is unusable.
func readEntityLines(r io.Reader) iter.Seq2[entityLine, error] {
	return func(yield func(entityLine, error) bool) {
		in := bufio.NewReaderSize(r, 1<<16)
		var seen keyHistory
		for number, first := 1, true; ; number++ {
			text, err := readLine(in)
			if err == io.EOF {
				return
			}
			text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte(byteOrderMark))) // concatenated files have several
			if err == nil && len(text) == 0 {
				continue
			}
			if err == nil && first {
				first, err = false, checkJSONLines(text)
			}
			if err != nil {
				yield(entityLine{}, fmt.Errorf("line %d: %w", number, err))
				return
			}
			line := entityLine{number: number}
			line.key, line.state, line.err = parseEntityLine(text)
			if line.err == nil {
				line.err = seen.add(line.key, number)
			}
			if !yield(line, nil) {
				return
			}
		}
	}
}

// readLine returns a line. Unlike bufio.Scanner, it does not return the part that precedes a read error.
func readLine(in *bufio.Reader) (line []byte, _ error) {
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case len(line) > maxStateText:
			return nil, fmt.Errorf("longer than the limit of %d MiB: want one entity per line", maxStateText>>20)
		case err == io.EOF && len(line) > 0:
			return line, nil
		case err != bufio.ErrBufferFull:
			return line, err
		}
	}
}

// checkJSONLines recognizes other formats by their first line, so that they cause one error instead of one per line.
func checkJSONLines(first []byte) error {
	if err := checkText(first); err != nil {
		return err
	}
	switch {
	case first[0] == '[':
		return errors.New("found a JSON array, want one object per line: convert the file with jq -c '.[]'")
	case first[0] != '{':
		return fmt.Errorf(`found %.40q, %s on each line, as "banyan entity export" writes it`, first, wantLine)
	case isIncomplete(first):
		return errIncompleteLine
	}
	return nil
}

// isIncomplete reports whether text is only the beginning of a JSON value.
func isIncomplete(text []byte) bool {
	err := json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage))
	return errors.Is(err, io.ErrUnexpectedEOF)
}

var errIncompleteLine = errors.New("the object does not end on this line: the file is truncated or pretty-printed; " +
	"jq -c converts a pretty-printed file")

// parseEntityLine uses tokens, because json.Unmarshal accepts repeated members and ignores the case of names.
func parseEntityLine(text []byte) (key string, state []byte, _ error) {
	if err := checkText(text); err != nil {
		return "", nil, err
	}
	syntax := func(err error) error {
		if isIncomplete(text) { // the error of a token does not say so on all versions of Go
			return errIncompleteLine
		}
		return fmt.Errorf("invalid JSON: %w", err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	if open, _ := d.Token(); open != json.Delim('{') {
		return "", nil, fmt.Errorf("found %.40q, %s", text, wantLine)
	}
	members := map[string]json.RawMessage{}
	for d.More() {
		token, err := d.Token()
		var value json.RawMessage
		if err == nil {
			err = d.Decode(&value)
		}
		switch name, _ := token.(string); {
		case err != nil:
			return "", nil, syntax(err)
		case name != "key" && name != "state" && name != "warning":
			return "", nil, fmt.Errorf("unknown member %.40q: %s", name, wantLine)
		case members[name] != nil:
			return "", nil, fmt.Errorf("duplicate member %q: %s", name, wantLine)
		default:
			members[name] = value
		}
	}
	if _, err := d.Token(); err != nil {
		return "", nil, syntax(err)
	}
	if rest := text[d.InputOffset():]; len(rest) > 0 {
		return "", nil, fmt.Errorf("found %.40q after the object: want one object per line, ended by LF or CRLF", rest)
	}
	for _, name := range []string{"key", "state"} {
		if members[name] == nil {
			return "", nil, fmt.Errorf("missing member %q: %s", name, wantLine)
		}
	}
	key, err := parseKey(members["key"])
	return key, members["state"], err
}

func parseKey(raw []byte) (key string, _ error) {
	if json.Unmarshal(raw, &key) != nil || key == "" {
		return "", fmt.Errorf("invalid key %.40s: want a string in quotes that is not empty", raw)
	}
	source := strings.ToLower(string(raw)) // encoding/json substitutes U+FFFD for an unpaired surrogate
	if strings.Count(key, "\ufffd") > strings.Count(source, "\ufffd")+strings.Count(source, `\ufffd`) {
		return "", fmt.Errorf("invalid key %.40s: it has an unpaired surrogate", raw)
	}
	return key, nil
}

// keyHistory has the line numbers of the last recentKeys to 2*recentKeys keys, by hash.
type keyHistory struct{ newer, older map[[16]byte]int }

func (h *keyHistory) add(key string, line int) error {
	sum := sha256.Sum256([]byte(key))
	id := [16]byte(sum[:])
	if earlier := max(h.newer[id], h.older[id]); earlier > 0 {
		return fmt.Errorf("duplicate key %.200q: it is also on line %d; remove one of the two", key, earlier)
	}
	if h.newer == nil || len(h.newer) == recentKeys {
		h.older, h.newer = h.newer, map[[16]byte]int{}
	}
	h.newer[id] = line
	return nil
}
