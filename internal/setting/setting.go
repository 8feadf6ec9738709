// SPDX-License-Identifier: Apache-2.0

package setting

import (
	"os"
	"strings"
	"unicode"
)

// Nodes splits a list of node names at commas, semicolons and white space, and drops quotes.
func Nodes(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune(",;\"'“”‘’\ufeff", r)
	})
}

// Getenv returns the cleaned value of a variable.
func Getenv(name string) string { return Clean(os.Getenv(name)) }

// Clean removes what files of variables leave in a value: a line ending, and enclosing quotes. The name of an existing
// file is returned unchanged, because earlier releases created data directories with such names.
func Clean(value string) string {
	v := strings.TrimRight(value, "\r\n")
	if len(v) >= 2 && (v[0] == '"' || v[0] == '\'') && strings.IndexByte(v[1:], v[0]) == len(v)-2 {
		v = v[1 : len(v)-1]
	}
	if v != value && exists(value) {
		return value
	}
	return v
}

// Args returns arguments without the trailing CRs that a script with Windows line endings adds. Like Clean, it keeps
// the names of existing files.
func Args(args []string) []string {
	list := make([]string, 0, len(args))
	for _, arg := range args {
		trimmed, found := strings.CutSuffix(arg, "\r")
		switch _, value, _ := strings.Cut(arg, "="); {
		case !found || exists(arg) || exists(value):
			list = append(list, arg)
		case trimmed != "":
			list = append(list, trimmed)
		}
	}
	return list
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
