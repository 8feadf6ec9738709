// SPDX-License-Identifier: Apache-2.0

package place

import (
	"reflect"

	"github.com/banyan-go/banyan/place/internal/store"
)

// Fingerprint returns the stored form of the fingerprint of a value, or nil if the value cannot be compared.
func (internals) Fingerprint(v reflect.Value) []byte {
	f := nestedFingerprint(v)
	if f.digest == "" {
		return nil
	}
	return append([]byte{byte(len(f.digest))}, f.digest+f.detail...)
}

// SameFingerprint reports whether two results of Fingerprint belong to equal values, possibly of different builds.
func (internals) SameFingerprint(repeat, first []byte) bool {
	return parseFingerprint(repeat).matches(parseFingerprint(first))
}

func parseFingerprint(stored []byte) fingerprint {
	in := store.Varints{Rest: stored}
	digest := string(in.Bytes())
	return fingerprint{digest: digest, detail: string(in.Rest)}
}
