// SPDX-License-Identifier: Apache-2.0

package backupfile

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

func sampleIncrement(t testing.TB) []byte {
	var b bytes.Buffer
	w := NewWriter(&b, Header{Version: 3, Increment: true})
	if err := errors.Join(w.Table(Table{"a\x00\x01", []byte("definition"), []Slots{{1, 2}}}),
		w.Row(Row{Slot: 1, Key: []byte("k"), Value: []byte("v")}), w.Row(Row{Slot: 9, Key: []byte("l"), Deleted: true}),
		w.Table(Table{Name: "b"}), w.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func rewrite(w io.Writer, data []byte) error {
	r, err := NewReader(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return Merge(w, r)
}

func TestDamageIsDetected(t *testing.T) {
	whole := sampleIncrement(t)
	var again bytes.Buffer
	if err := rewrite(&again, whole); err != nil || !bytes.Equal(again.Bytes(), whole) {
		t.Fatalf("read %q, want %q: %v", &again, whole, err)
	}
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 0x10
		for _, damaged := range [][]byte{whole[:i], flipped} {
			if err := rewrite(io.Discard, damaged); !errors.Is(err, ErrInvalid) {
				t.Errorf("%q: %v", damaged, err)
			}
		}
	}
}

// FuzzFrames supplies the checksums, which a fuzzer cannot guess.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("Ta\x00\x01|X\x00\x01\x00\x02|R\x00\x01\x00\x00\x00\x01k\x00\x00\x00\x00"), true)
	f.Fuzz(func(t *testing.T, frames []byte, increment bool) {
		var b bytes.Buffer
		w := NewWriter(&b, Header{Version: 1, Increment: increment})
		for frame := range bytes.SplitSeq(frames, []byte("|")) {
			if len(frame) > 0 {
				_ = w.frame(frame[0], frame[1:]) // Close returns it
			}
		}
		w.tables, w.rows = 1, 1
		if err := errors.Join(w.Close(), rewrite(io.Discard, b.Bytes())); err != nil && !errors.Is(err, ErrInvalid) {
			t.Fatal(err)
		}
	})
}
