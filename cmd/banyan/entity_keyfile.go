// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/place"
)

const maxKeyFile = 64 << 20

// keyLine returns a key as parseKeys reads it.
func keyLine(key string) string {
	if strings.HasPrefix(key, `"`) || strings.TrimSpace(key) != key {
		return strconv.Quote(key)
	}
	return printable(key)
}

func readKeyFile(c *cobra.Command, path string) ([]listedKey, error) {
	in, name, err := openText(c, path)
	if err != nil {
		return nil, usage("--keys: %w", err)
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(in, maxKeyFile+1))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if len(text) > maxKeyFile {
		return nil, usage("%s is larger than %d MiB: split it, or use --prefix", name, maxKeyFile>>20)
	}
	keys, err := parseKeys(string(text))
	if err != nil {
		return nil, usage("%s: %w", name, err)
	}
	if len(keys) == 0 {
		return nil, usage("%s has no keys: check the command that wrote it", name)
	}
	return keys, nil
}

// listedKey is a key that the user has named.
type listedKey struct {
	key string
	// padded is the whole line, if it has white space around a plain key. It is meant instead if such a key exists.
	padded string
}

// parseKeys reads one key per line, plain or quoted as in JSON or Go.
func parseKeys(text string) (keys []listedKey, _ error) {
	number := 0
	for line := range strings.SplitSeq(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		number++
		line = strings.TrimPrefix(line, byteOrderMark) // concatenated files have several
		key, err := strings.TrimSpace(line), checkText([]byte(line))
		padded := ""
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", number, err)
		case key == "":
			continue
		case key[0] != '"' && key != line:
			padded = line
		case key[0] == '"' && json.Unmarshal([]byte(key), &key) != nil:
			key, err = strconv.Unquote(key)
			if err != nil {
				return nil, fmt.Errorf("line %d: invalid quoted key %.200s: want one key per line", number, line)
			}
		}
		keys = append(keys, listedKey{key, padded})
	}
	return keys, nil
}

// keySelection decides which key each listedKey means. A wrong guess would overwrite another entity, so a padded line
// loses its white space only if neither the backup nor the service has it as a key.
type keySelection struct {
	listed []listedKey
	wanted map[string]bool // in either spelling
	exists map[string]bool // by padded line
}

// selectKeys asks the service for the padded lines.
func selectKeys(ctx context.Context, client *kindClient, listed []listedKey) (*keySelection, error) {
	s := &keySelection{listed: listed, wanted: map[string]bool{}, exists: map[string]bool{}}
	for _, k := range listed {
		s.wanted[k.key] = true
		if k.padded != "" {
			s.wanted[k.padded] = true
			s.exists[k.padded] = false
		}
	}
	type lookup struct {
		found bool
		err   error
	}
	p := pipeline[string, lookup]{
		work: func(ctx context.Context, line string) lookup {
			for key, err := range client.keys(ctx, line, 1) {
				return lookup{key == line, err}
			}
			return lookup{}
		},
		finish: func(line string, l lookup) error {
			s.exists[line] = l.found
			return l.err
		},
	}
	return s, p.run(ctx, withoutErrors(slices.Sorted(maps.Keys(s.exists))))
}

// match is the filter for place.ReadBackup. It records the padded lines that the backup has.
func (s *keySelection) match(key string) bool {
	if _, padded := s.exists[key]; padded {
		s.exists[key] = true
	}
	return s.wanted[key]
}

// join is joinKeys for the selected keys, given a backup that is filtered by match. The backup can be read only once,
// but match has seen all of it when the first entity arrives, and joinKeys waits for that before it asks for a key.
func (s *keySelection) join(backup iter.Seq2[place.BackupEntity, error]) iter.Seq2[joinedKey, error] {
	keys := func(yield func(string, error) bool) { withoutErrors(s.keys())(yield) }
	return func(yield func(joinedKey, error) bool) {
		for j, err := range joinKeys(backup, keys) {
			if (j.listed || err != nil) && !yield(j, err) {
				return
			}
		}
	}
}

// keys returns the selected keys in order.
func (s *keySelection) keys() []string {
	keys := make([]string, len(s.listed))
	for i, k := range s.listed {
		keys[i] = k.key
		if s.exists[k.padded] {
			keys[i] = k.padded
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
