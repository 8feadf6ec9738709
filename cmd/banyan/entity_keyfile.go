// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

const maxKeyFile = 64 << 20

// keyLine returns a key as parseKeys reads it.
func keyLine(key string) string {
	if strings.HasPrefix(key, `"`) || strings.TrimSpace(key) != key {
		return strconv.Quote(key)
	}
	return printable(key)
}

func readKeyFile(c *cobra.Command, path string) ([]string, error) {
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

// parseKeys reads one key per line, plain or quoted as in JSON or Go.
func parseKeys(text string) (keys []string, _ error) {
	number := 0
	for line := range strings.SplitSeq(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		number++
		line = strings.TrimPrefix(line, byteOrderMark) // concatenated files have several
		key, err := strings.TrimSpace(line), checkText([]byte(line))
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", number, err)
		case key == "":
			continue
		case key[0] != '"' && key != line: // either reading could overwrite the wrong entity
			return nil, fmt.Errorf("line %d: white space around the key %.200q: remove it, or put the key in double quotes",
				number, line)
		case key[0] == '"' && json.Unmarshal([]byte(key), &key) != nil:
			key, err = strconv.Unquote(key)
			if err != nil {
				return nil, fmt.Errorf("line %d: invalid quoted key %.200s: want one key per line", number, line)
			}
		}
		keys = append(keys, key)
	}
	return keys, nil
}
