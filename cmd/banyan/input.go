// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

const byteOrderMark = "\ufeff"

// fileArg returns the optional argument FILE at index i. The default is "-".
func fileArg(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return "-"
}

// openText opens a file, or standard input for "-", as UTF-8. A blocked read returns when the command is interrupted.
func openText(c *cobra.Command, path string) (_ io.ReadCloser, name string, _ error) {
	in, name := io.NopCloser(c.InOrStdin()), "standard input"
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, "", err
		}
		in, name = f, path
	} else if f, ok := c.InOrStdin().(*os.File); ok && isTerminal(f) {
		newProgressLog(c.ErrOrStderr()).print("reading from standard input")
	}
	r, w := io.Pipe()
	stop := context.AfterFunc(c.Context(), func() { w.CloseWithError(errInterrupted) })
	go func() {
		defer stop()
		defer in.Close()
		w.CloseWithError(copyText(w, in))
	}()
	return r, name, nil
}

// copyText is a streaming textfile.Decode. It turns invalid UTF-16 into invalid UTF-8, which checkText reports with its
// line, instead of substituting U+FFFD.
func copyText(w io.Writer, r io.Reader) error {
	in := bufio.NewReader(r)
	head, err := in.Peek(len(byteOrderMark))
	if err != nil && err != io.EOF {
		return err
	}
	switch {
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		_, _ = in.Discard(2) // buffered
		return copyUTF16(w, in, binary.LittleEndian)
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		_, _ = in.Discard(2) // buffered
		return copyUTF16(w, in, binary.BigEndian)
	case string(head) == byteOrderMark:
		_, _ = in.Discard(len(head)) // buffered
	}
	_, err = in.WriteTo(w)
	return err
}

func copyUTF16(w io.Writer, in *bufio.Reader, order binary.ByteOrder) error {
	const invalid = 0xff
	out := bufio.NewWriter(w)
	for {
		b, err := in.Peek(4)
		if err != nil && err != io.EOF {
			return err
		}
		if len(b) == 0 {
			return out.Flush()
		}
		r, size := rune(-1), min(len(b), 2)
		if size == 2 {
			r = rune(order.Uint16(b))
		}
		if utf16.IsSurrogate(r) && len(b) == 4 {
			if pair := utf16.DecodeRune(r, rune(order.Uint16(b[2:]))); pair != utf8.RuneError {
				r, size = pair, 4
			}
		}
		if utf8.ValidRune(r) {
			_, err = out.WriteRune(r)
		} else {
			err = out.WriteByte(invalid)
		}
		if err != nil {
			return err
		}
		_, _ = in.Discard(size) // buffered
	}
}

// checkText rejects other encodings, such as Windows-1252 or UTF-16 without a byte order mark.
func checkText(text []byte) error {
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return errors.New("invalid text encoding: save the file as uncompressed UTF-8")
	}
	return nil
}
