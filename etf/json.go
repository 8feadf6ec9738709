// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"encoding/hex"
	"unicode/utf8"
)

// JSONValue converts a generic term to a value that encoding/json can marshal. Lists and tuples become arrays, and
// maps become objects. Binaries become strings, in hexadecimal if they are not valid UTF-8. The atoms true, false
// and nil become JSON's true, false and null, and other atoms become strings. An int or float64 is unchanged. Any
// other term becomes the string that [Format] returns.
func JSONValue(t any) any {
	switch t := t.(type) {
	case Atom:
		switch t {
		case "true":
			return true
		case "false":
			return false
		case "nil":
			return nil
		}
		return string(t)
	case []byte:
		if utf8.Valid(t) {
			return string(t)
		}
		return hex.EncodeToString(t)
	case int, float64:
		return t
	case List:
		return jsonList(t)
	case Tuple:
		return jsonList(t)
	case Map:
		m := map[string]any{}
		for _, p := range t {
			m[jsonKey(p.Key)] = JSONValue(p.Value)
		}
		return m
	}
	return Format(t)
}

func jsonKey(t any) string {
	if s, ok := JSONValue(t).(string); ok {
		return s
	}
	return Format(t)
}

func jsonList(list []any) []any {
	all := make([]any, len(list))
	for i, t := range list {
		all[i] = JSONValue(t)
	}
	return all
}
