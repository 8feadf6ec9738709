// SPDX-License-Identifier: Apache-2.0

package place

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/typereg"
	"github.com/banyan-go/banyan/place/internal/store"
)

// fingerprint tells a repeat of a call from another message with the same id.
type fingerprint struct {
	digest string // of the whole message; all that earlier releases store and compare
	detail string // an encoded [detail] of up to maxDetail bytes, or "" from an earlier release
}

// detail recognizes a repeat that another build has sent. It is stored: see docs/internals/formats.md.
type detail struct {
	// request is the digest of the client's request, or "".
	request string
	// columns has, for each codec.Column, a hash of its path and one of its values. It is "" if there are too many.
	columns string
	// earlier has the beginnings of the digests that an earlier build may have for the message.
	earlier string
	// instance is that of the call's lineage. Only receipts have it.
	instance string
	// origin is that of the call's lineage. Only the receipts of keys have it: see keepUndoneLineage.
	origin string
	// rank is that of a derived call's stamp. Only receipts have it.
	rank int
	// sender is the digest of turn.Request.Identity, or "". Calls in which it differs are not repeats.
	sender string
	receiptFlags
	// workInstance is that of the call's stamp. Only receipts have it.
	workInstance string
}

// receiptFlags describe a derived call that has not changed its receiver. Only receipts have them.
type receiptFlags struct {
	bound        bool // no other message may take its position: see activation_order.go
	callsChanged bool // what its handler has sent may have had an effect
}

const (
	maxDetail = 1024

	pathSize, columnSize, maxColumns = 3, 8, 112
	earlierSize, maxEarlier          = 6, 12
	// maxGuessed is the size of the largest message for which earlier digests are computed.
	maxGuessed = 16 << 10
)

func (d detail) encode() string {
	b := make([]byte, 0, 4+len(d.request)+len(d.columns)+len(d.earlier))
	for _, part := range []string{d.request, d.columns, d.earlier} {
		b = append(binary.AppendUvarint(b, uint64(len(part))), part...)
	}
	flags := flagIf(d.bound, 1) | flagIf(d.callsChanged, 2)
	flagged := flags != 0 || d.workInstance != ""
	ranked := d.rank > 0 || d.sender != "" || flagged
	if d.instance != "" || d.origin != "" || ranked {
		b = append(binary.AppendUvarint(b, uint64(len(d.instance))), d.instance...)
	}
	if d.origin != "" || ranked {
		b = append(binary.AppendUvarint(b, uint64(len(d.origin))), d.origin...)
	}
	if ranked {
		b = binary.AppendUvarint(b, uint64(d.rank))
	}
	if d.sender != "" || flagged {
		b = append(binary.AppendUvarint(b, uint64(len(d.sender))), d.sender...)
	}
	if flagged {
		b = binary.AppendUvarint(b, flags)
	}
	if d.workInstance != "" {
		b = append(binary.AppendUvarint(b, uint64(len(d.workInstance))), d.workInstance...)
	}
	return string(b)
}

// parseDetail ignores what a later release may append. The result for invalid text matches nothing.
func parseDetail(text string) detail {
	in := store.Varints{Rest: []byte(text)}
	d := detail{request: string(in.Bytes()), columns: string(in.Bytes()), earlier: string(in.Bytes())}
	if in.Err != nil || len(d.columns)%columnSize != 0 || len(d.earlier)%earlierSize != 0 {
		return detail{}
	}
	if len(in.Rest) > 0 {
		d.instance = string(in.Bytes())
	}
	if len(in.Rest) > 0 {
		d.origin = string(in.Bytes())
	}
	if len(in.Rest) > 0 {
		d.rank = int(min(in.Next(), math.MaxInt32))
	}
	if len(in.Rest) > 0 {
		d.sender = string(in.Bytes())
	}
	if len(in.Rest) > 0 {
		flags := in.Next()
		d.bound, d.callsChanged = flags&1 != 0, flags&2 != 0
	}
	if len(in.Rest) > 0 {
		d.workInstance = string(in.Bytes())
	}
	return d
}

// matches reports whether f belongs to a repeat of the call that had the fingerprint first.
func (f fingerprint) matches(first fingerprint) bool {
	if f == first {
		return true
	}
	a, b := parseDetail(f.detail), parseDetail(first.detail)
	switch {
	case a.isOtherRequest(b):
		return false
	case f.digest == first.digest:
		return true
	case first.detail == "":
		return a.descendsFrom(first.digest)
	case f.detail == "":
		return b.descendsFrom(f.digest)
	}
	return a.request != "" && a.request == b.request || a.agrees(b)
}

// isOtherRequest reports whether two calls come from different HTTP requests, whatever their messages are.
func (d detail) isOtherRequest(first detail) bool {
	switch {
	case d.request != "" && d.request == first.request:
		return false
	case d.sender != "" && first.sender != "":
		return d.sender != first.sender
	}
	// Without a sender, another user cannot be told from a renewed token. The key of a named user has only that user.
	return d.request != "" && first.request != "" && !d.isOfNamedUser() && !first.isOfNamedUser()
}

// namedUser begins the sender of a call whose key is scoped to its user.
const namedUser = "u"

func (d detail) isOfNamedUser() bool { return len(d.sender) > len(sortKey{}) }

func (d detail) descendsFrom(digest string) bool {
	for rest := d.earlier; rest != ""; rest = rest[earlierSize:] {
		if strings.HasPrefix(digest, rest[:earlierSize]) {
			return true
		}
	}
	return false
}

// agrees reports whether two messages have the same name, and the same values in the fields that both have.
func (d detail) agrees(other detail) bool {
	for a := d.columns; a != ""; a = a[columnSize:] {
		known, equal := false, false
		for b := other.columns; b != "" && !equal; b = b[columnSize:] {
			known, equal = known || a[:pathSize] == b[:pathSize], a[:columnSize] == b[:columnSize]
		}
		if known && !equal {
			return false
		}
	}
	return d.columns != "" && other.columns != ""
}

// describeMessage returns the digest and the detail of a message. Earlier releases compute the digest in the same way:
// with the name of the message and its times for a key, and without both for a nested call.
func describeMessage(message reflect.Value, keyed bool) (digest string, d detail, err error) {
	content, err := codec.Content(message, keyed)
	if err != nil {
		return "", d, err
	}
	name, hash := "", func(content []byte) string { return digestOf(string(content)) }
	if keyed {
		name = messageName(message.Type())
		hash = func(content []byte) string { return digestOf(name, string(content)) }
	}
	var earlier []byte
	if len(content) <= maxGuessed {
		for _, c := range codec.EarlierContents(message, keyed, maxEarlier) {
			earlier = append(earlier, hash(c)[:earlierSize]...)
		}
	}
	return hash(content), detail{columns: columnsOf(message, name, keyed), earlier: string(earlier)}, nil
}

// columnsOf returns the columns of a detail, for a value that stands for the message of a name.
func columnsOf(v reflect.Value, name string, times bool) string {
	var columns []byte
	for _, c := range codec.Columns(v, times, maxColumns) {
		if c.Path == "" {
			c.Values = append(c.Values, name...)
		}
		columns = appendColumn(columns, c.Path, c.Values)
	}
	return string(columns)
}

func appendColumn(columns []byte, path string, values []byte) []byte {
	ofPath, ofValues := sha256.Sum256([]byte(path)), sha256.Sum256(values)
	return append(append(columns, ofPath[:pathSize]...), ofValues[:columnSize-pathSize]...)
}

// within returns the fingerprint of a message together with the request that sends it. Equal messages of different
// requests then do not match.
func (f fingerprint) within(request string) fingerprint {
	if request == "" {
		return f
	}
	var d detail
	if columns := parseDetail(f.detail).columns; columns != "" {
		d.columns = string(appendColumn([]byte(columns), "\x00request", []byte(request)))
	}
	return fingerprint{digestOf(f.digest, request), d.encode()}
}

// fingerprintOf ignores times. It is zero for a message that cannot be compared.
func fingerprintOf(message reflect.Value) fingerprint {
	content, err := codec.Content(message, false)
	if err != nil {
		return fingerprint{}
	}
	return fingerprint{digestOf(string(content)), detail{columns: columnsOf(message, "", false)}.encode()}
}

// nestedFingerprint is fingerprintOf for a message whose stored receipt may have no detail.
func nestedFingerprint(message reflect.Value) fingerprint {
	digest, d, err := describeMessage(message, false)
	if err != nil {
		return fingerprint{}
	}
	return fingerprint{digest, d.encode()}
}

// messageName is the same in all builds for a registered message.
func messageName(t reflect.Type) string {
	if name, ok := typereg.StoredName(t); ok {
		return name
	}
	return fmt.Sprint(t)
}

func digestOf(parts ...string) string {
	var b []byte
	for _, p := range parts {
		b = append(binary.AppendUvarint(b, uint64(len(p))), p...)
	}
	sum := sha256.Sum256(b)
	return string(sum[:16])
}
