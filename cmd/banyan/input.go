// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/textfile"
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
		_, err := io.Copy(w, textfile.NewReader(in))
		w.CloseWithError(err)
	}()
	return r, name, nil
}

// checkText rejects other encodings, such as Windows-1252 or UTF-16 without a byte order mark.
func checkText(text []byte) error {
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return errors.New("invalid text encoding: save the file as uncompressed UTF-8")
	}
	return nil
}
