// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"encoding/hex"
	"unicode/utf8"
)

// JSONValue gives a decoded term as encoding/json takes it: lists and tuples as arrays, maps as objects, binaries as
// strings or, if they are no UTF-8, in hexadecimal. true, false and nil are JSON's; what JSON has not is the text of
// [Format].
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
