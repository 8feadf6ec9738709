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

// Clean removes what files of variables leave in a value: a line ending, enclosing quotes, and what Trim removes. The
// name of an existing file is kept, because earlier releases created data directories with such names.
func Clean(value string) string {
	line := strings.TrimRight(value, "\r\n")
	unquoted := line
	if v := strings.TrimSpace(line); isQuoted(v) {
		unquoted = v[1 : len(v)-1]
	}
	return existingOr(trim(unquoted), value, unquoted, line)
}

func isQuoted(v string) bool {
	return len(v) >= 2 && (v[0] == '"' || v[0] == '\'') && strings.IndexByte(v[1:], v[0]) == len(v)-2
}

// Trim removes the white space around the value of a flag. Like Clean, it keeps the name of an existing file. It also
// keeps the blanks at the end of a password.
func Trim(value string) string {
	line := strings.TrimRight(value, "\r\n")
	return existingOr(trim(line), value, line)
}

// endsInPassword matches a connection string whose last parameter may be a password.
var endsInPassword = regexp.MustCompile(`password\s*=[^&]*$`)

func trim(value string) string {
	if endsInPassword.MatchString(value) {
		return strings.TrimLeftFunc(value, unicode.IsSpace)
	}
	return strings.TrimSpace(value)
}

// existingOr returns the first of names that is the name of a file, or else clean.
func existingOr(clean string, names ...string) string {
	for _, name := range names {
		if name != clean && exists(name) {
			return name
		}
	}
	return clean
}

// Args applies Trim to arguments that are all flags or their values. It drops the CR that a script with Windows line
// endings adds as an argument of its own.
func Args(args []string) []string {
	list := make([]string, 0, len(args))
	for _, arg := range args {
		name, value, found := strings.Cut(arg, "=")
		switch {
		case arg == "\r" && !exists(arg):
		case found && strings.HasPrefix(name, "-") && !exists(arg):
			list = append(list, name+"="+Trim(value))
		default:
			list = append(list, Trim(arg))
		}
	}
	return list
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
