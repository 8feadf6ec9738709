// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/banyan-go/banyan/internal/textfile"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestEntityLines(t *testing.T) {
	const a, b = `{"key":"a","state":{"N":18446744073709551615}}`, `{"state":"é","key":"🌳"}`
	const both = `1 a {"N":18446744073709551615};2 🌳 "é";`
	little := inUTF16(binary.LittleEndian, byteOrderMark+a+"\r\n"+b+"\r\n")
	long := strings.Repeat("x", 200_000)
	for name, c := range map[string]struct{ text, want string }{
		"no final newline":  {a + "\n" + b, both},
		"BOM and CRLF":      {byteOrderMark + a + "\r\n" + byteOrderMark + b + "\r\n", both},
		"UTF-16LE":          {little, both},
		"UTF-16BE":          {inUTF16(binary.BigEndian, byteOrderMark+a+"\n"+b), both},
		"blank lines":       {"\n \r\n" + b + "\n\n", `3 🌳 "é";`},
		"long line":         {`{"key":"a","state":"` + long + `"}`, long},
		"odd UTF-16":        {little + "{", "fatal line 3: invalid text encoding"},
		"lone surrogate":    {little + "\x00\xd8x\x00", "fatal line 3: invalid text encoding"},
		"UTF-16 sans BOM":   {little[2:], "fatal line 1: invalid text encoding"},
		"Latin-1":           {a + "\n{\"key\":\"\xe9\",\"state\":1}", "2 invalid text encoding"},
		"array":             {"\n[" + a + "]", "fatal line 2: found a JSON array"},
		"pretty-printed":    {"{\n  \"key\": \"a\"\n}", "fatal line 1: the object does not end"},
		"CSV":               {"key,state\n", `fatal line 1: found "key,state"`},
		"truncated":         {a + "\n" + b[:len(b)-1], "2 the object does not end"},
		"trailing data":     {a + "\r" + b, "after the object"},
		"syntax":            {`{"key":"a","state":1,}` + "\n" + b, "1 invalid JSON"},
		"duplicate key":     {a + "\n" + b + "\n" + a, `3 duplicate key "a": it is also on line 1`},
		"duplicate member":  {`{"key":"a","key":"b","state":1}`, `1 duplicate member "key"`},
		"unknown member":    {`{"Key":"a","state":1}`, `1 unknown member "Key"`},
		"missing key":       {`{"state":1}`, `1 missing member "key"`},
		"missing state":     {`{"key":"a"}`, `1 missing member "state"`},
		"number as key":     {`{"key":7,"state":1}`, "1 invalid key 7"},
		"surrogate in key":  {`{"key":"\ud800","state":1}`, "unpaired surrogate"},
		"replacement char.": {`{"key":"\uFFFD","state":1}`, "1 \ufffd 1;"},
	} {
		text := textfile.NewReader(iotest.OneByteReader(strings.NewReader(c.text)))
		got := ""
		for l, err := range readEntityLines(text) {
			switch {
			case err != nil:
				got += "fatal " + err.Error()
			case l.err != nil:
				got += fmt.Sprintf("%d %v;", l.number, l.err)
			default:
				got += fmt.Sprintf("%d %s %s;", l.number, l.key, l.state)
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %.200q, want %.200q", name, got, c.want)
		}
	}
}

func TestEntityLineLimit(t *testing.T) {
	var last error
	for _, last = range readEntityLines(bytes.NewReader(make([]byte, maxStateText+1))) {
	}
	if last == nil || !strings.Contains(last.Error(), "line 1: longer than the limit of 64 MiB") {
		t.Error(last)
	}
}
