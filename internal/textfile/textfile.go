// SPDX-License-Identifier: Apache-2.0

package textfile

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"os"
	"unicode/utf16"
)

// Decode gives the text of a file without its byte-order mark. One of UTF-16 says how the rest is to be read;
// anything else is taken as it is.
func Decode(b []byte) string {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(b, []byte("\xef\xbb\xbf")):
		return string(b[3:])
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		order = binary.LittleEndian
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		order = binary.BigEndian
	default:
		return string(b)
	}
	units := make([]uint16, 0, len(b)/2)
	for b = b[2:]; len(b) >= 2; b = b[2:] {
		units = append(units, order.Uint16(b))
	}
	return string(utf16.Decode(units))
}

// PEM is Decode for certificates and keys. Files that were joined have byte-order marks in the middle too, and package
// pem passes over the block behind one without a word.
func PEM(b []byte) []byte { return bytes.ReplaceAll([]byte(Decode(b)), []byte("\ufeff"), nil) }

// KeyPair is tls.LoadX509KeyPair for such files.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := os.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(PEM(cert), PEM(key))
}
