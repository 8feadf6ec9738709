// SPDX-License-Identifier: Apache-2.0

package textfile

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var (
	errUTF16 = errors.New("invalid text encoding: the UTF-16 is truncated or damaged, or has the character U+FFFD: " +
		"save the file as UTF-8")
	errNUL = errors.New("invalid text encoding: found a NUL byte, as in a binary file or UTF-16 without a byte order " +
		"mark: save the file as UTF-8")
)

// NewReader returns the text of r without its byte order mark. It converts UTF-16 to UTF-8, and fails at the first
// malformed character. Other bytes are passed on unchanged.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, &strict{Transformer: unicode.BOMOverride(transform.Nop)})
}

// strict fails where the decoder of UTF-16 has substituted U+FFFD. In UTF-8, that is a character like any other.
type strict struct {
	transform.Transformer
	started, utf16 bool
}

func (s *strict) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	if !s.started && len(src) > 0 {
		s.started, s.utf16 = true, src[0] >= 0xfe
	}
	nDst, nSrc, err = s.Transformer.Transform(dst, src, atEOF)
	if i := bytes.Index(dst[:nDst], []byte("\ufffd")); s.utf16 && i >= 0 {
		return i, nSrc, errUTF16
	}
	return nDst, nSrc, err
}

// Decode is NewReader for a whole file, which must have no NUL. With an error, it returns what it could decode.
func Decode(b []byte) (string, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(b)))
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		err = errNUL
	}
	return string(text), err
}

// PEM is Decode for certificates and keys. Concatenated files have byte order marks in the middle too, and package pem
// silently skips the block that follows one. It also needs lines that end in LF.
func PEM(b []byte) ([]byte, error) {
	text, err := Decode(b)
	return []byte(strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)), err
}

// ReadPEM applies PEM to a file.
func ReadPEM(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	b, err = PEM(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// KeyPair is tls.LoadX509KeyPair for such files.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
