// SPDX-License-Identifier: Apache-2.0

package setting

import (
	"os"
	"regexp"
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

// Clean removes what files of variables leave in a value: enclosing quotes, and what trim removes.
func Clean(value string) string {
	if v := strings.TrimSpace(value); isQuoted(v) {
		value = v[1 : len(v)-1]
	}
	return trim(value)
}

func isQuoted(v string) bool {
	return len(v) >= 2 && (v[0] == '"' || v[0] == '\'') && strings.IndexByte(v[1:], v[0]) == len(v)-2
}

// endsInPassword matches a connection string whose last parameter may be a password.
var endsInPassword = regexp.MustCompile(`password\s*=[^&]*$`)

// trim removes the white space around a value, except the blanks at the end of a password.
func trim(value string) string {
	if endsInPassword.MatchString(value) {
		return strings.TrimLeftFunc(strings.TrimRight(value, "\r\n"), unicode.IsSpace)
	}
	return strings.TrimSpace(value)
}

// Args trims arguments that are all flags or their values. It drops the CR that a script with Windows line endings
// adds as an argument of its own.
func Args(args []string) []string {
	list := make([]string, 0, len(args))
	for _, arg := range args {
		name, value, found := strings.Cut(arg, "=")
		switch {
		case arg == "\r":
		case found && strings.HasPrefix(name, "-"):
			list = append(list, name+"="+trim(value))
		default:
			list = append(list, trim(arg))
		}
	}
	return list
}
