// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"math"
	"math/big"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan/etf"
)

const maxJSONDepth = 1000

// JSON renders a stored state for people, without knowing its type. It returns nil if data is not one. Bytes that are
// not UTF-8 are shown in hexadecimal, and the content of an interface as [type, value].
func JSON(data []byte) []byte {
	item, err := itemOf(&plan{}, data, nil)
	if err != nil {
		return nil
	}
	return ItemJSON(item)
}

// ItemJSON is JSON for the key or the value of a Row.
func ItemJSON(item []byte) []byte {
	out, _ := itemJSON(item)
	return out
}

func itemJSON(item []byte) (out []byte, hasBytes bool) {
	r := reader{rest: item}
	if out := r.json(nil, 0); !r.damaged && len(r.rest) == 0 && json.Valid(out) {
		return out, r.hasBytes
	}
	return nil, false
}

func (r *reader) json(b []byte, depth int) []byte {
	switch first, major := r.peek(), r.major(); {
	case depth > maxJSONDepth:
		r.fail()
	case major <= majorNegative:
		_, n := r.head()
		number := new(big.Int).SetUint64(n)
		if major == majorNegative {
			number.Not(number)
		}
		return number.Append(b, 10)
	case r.isString():
		r.hasBytes = r.hasBytes || major == majorBytes
		return appendJSONString(b, r.bytes())
	case major == majorArray:
		b = append(b, '[')
		for range r.length(majorArray) {
			b = append(r.json(b, depth+1), ',')
		}
		return append(bytes.TrimSuffix(b, []byte(",")), ']')
	case major == majorMap:
		b = append(b, '{')
		for range r.length(majorMap) {
			key := r.json(nil, depth+maxJSONDepth/4) // each level of keys escapes the text again
			if !bytes.HasPrefix(key, []byte(`"`)) {
				key = appendJSONString(nil, key)
			}
			b = append(r.json(append(append(b, key...), ':'), depth+1), ',')
		}
		return append(bytes.TrimSuffix(b, []byte(",")), '}')
	case major == majorTag:
		return r.taggedJSON(b, depth)
	case first == headFloat32 || first == headFloat64:
		f := r.float()
		if text := strconv.FormatFloat(f, 'g', -1, 64); math.IsNaN(f) || math.IsInf(f, 0) {
			return strconv.AppendQuote(b, text)
		}
		return strconv.AppendFloat(b, f, 'g', -1, 64)
	case first == itemTrue || first == itemFalse:
		return strconv.AppendBool(b, r.item()[0] == itemTrue)
	}
	r.head()
	return append(b, "null"...)
}

func (r *reader) taggedJSON(b []byte, depth int) []byte {
	switch _, tag := r.head(); tag {
	case tagTime:
		return appendJSONString(b, []byte(r.time().Format(time.RFC3339Nano)))
	case tagTerm:
		term, err := termReader(r.bytes()).Term()
		if err != nil {
			r.fail()
			return b
		}
		text, _ := json.Marshal(etf.JSONValue(term)) // the caller checks the result
		return append(b, text...)
	case tagBinary:
		if r.isString() {
			return strconv.AppendQuote(b, hex.EncodeToString(r.bytes()))
		}
	case tagJSON:
		if ahead := *r; json.Valid(ahead.bytes()) {
			return append(b, r.bytes()...)
		}
	}
	return r.json(b, depth+1)
}

func appendJSONString(b, data []byte) []byte {
	s := string(data)
	if !utf8.ValidString(s) || bytes.IndexByte(data, 0) >= 0 { // jsonb has no NUL
		s = hex.EncodeToString(data)
	}
	text, _ := json.Marshal(s) // a string cannot fail
	return append(b, text...)
}
