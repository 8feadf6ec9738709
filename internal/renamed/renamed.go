// SPDX-License-Identifier: Apache-2.0

package renamed

import (
	"errors"
	"strings"
)

// ErrField is in the chain of the error for a message that the rule refuses. Its text is the remedy.
var ErrField = errors.New("keep the old key with an etf tag, or remove one field and add the other in separate releases")

// Family is a group of types among which a field can change, as far as the rule tells them apart.
type Family uint8

// The families.
const (
	Other  Family = iota
	Scalar        // a number or a string
	Opaque        // the result of a marshaler, such as a decimal
	List
	Map
)

// Pair is a field that only the data has and that is not zero, and a field that only the reader's type has.
type Pair struct {
	Unknown, Missing string // their names
	Was, Now         Family // of the unknown field, and of the missing one

	SameStruct bool
	Fits       bool // the missing field could have written the unknown one's value
	Nested     bool // one of them holds a field with the name of the other
}

// Likely reports whether they look like one field.
func (p Pair) Likely() bool {
	if strings.EqualFold(p.Unknown, p.Missing) || p.Nested {
		return true
	}
	if !p.SameStruct {
		return false
	}
	return p.Fits || SimilarNames(p.Unknown, p.Missing) || p.between(Scalar, Opaque) || p.between(List, Map)
}

func (p Pair) between(a, b Family) bool { return p.Was == a && p.Now == b || p.Was == b && p.Now == a }

// SimilarNames reports whether one name contains the other, in any case.
func SimilarNames(a, b string) bool {
	a, b = strings.ToLower(a), strings.ToLower(b)
	return a == b || min(len(a), len(b)) >= 3 && (strings.Contains(a, b) || strings.Contains(b, a))
}

// MaxMove is how many levels of nesting a field is followed through.
const MaxMove = 4
