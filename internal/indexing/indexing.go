// SPDX-License-Identifier: Apache-2.0

package indexing

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/banyan-go/banyan/internal/guard"
)

// The limits of indexes.
const (
	MaxIndexes = 16  // of one kind or table
	MaxName    = 64  // in bytes
	MaxValue   = 512 // in bytes, encoded
)

// CheckName returns why an index cannot have a name, or nil.
func CheckName(name string) error {
	if name == "" || len(name) > MaxName || strings.Contains(name, "\x00") {
		return fmt.Errorf("invalid name: use 1 to %d bytes of text", MaxName)
	}
	return nil
}

// Evaluate calls f, which runs the function of an index and returns the size of the encoded value. It returns an error
// if f panics, or the value is too long.
func Evaluate(name string, f func() (size int)) error {
	var size int
	if p := guard.Call(func() { size = f() }); p != nil {
		return fmt.Errorf("the function of index %q failed: %v", name, p.Value)
	}
	if size > MaxValue {
		return fmt.Errorf("the value for index %q has %d bytes, and the limit is %d: index a prefix or a hash",
			name, size, MaxValue)
	}
	return nil
}

// FunctionName tells functions of one executable apart, as in a test that has two builds.
func FunctionName(f reflect.Value) string { return runtime.FuncForPC(f.Pointer()).Name() }

// FunctionIDSize is the length of the result of FunctionID.
const FunctionIDSize = 16

// FunctionID identifies a function of this executable, given its FunctionName.
func FunctionID(name string) []byte {
	sum := sha256.Sum256(slices.Concat(executableID(), []byte(name)))
	return sum[:FunctionIDSize]
}

// executableHead is how much of the executable identifies it. The linker puts the build id there.
const executableHead = 64 << 10

// executableID tells the executables of a service apart. It is empty if the file cannot be read.
var executableID = sync.OnceValue(func() []byte {
	path, err := os.Executable()
	if err != nil {
		return nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, io.LimitReader(file, executableHead)); err != nil {
		return nil
	}
	return hash.Sum(nil)
})
