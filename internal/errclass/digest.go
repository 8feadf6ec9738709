// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
)

const digestSize = 8

var (
	wrapperTypes = []reflect.Type{
		reflect.TypeOf(fmt.Errorf("%w", errors.ErrUnsupported)),
		reflect.TypeOf(fmt.Errorf("%w%w", errors.ErrUnsupported, errors.ErrUnsupported)),
	}
	modulePath = reflect.TypeFor[banyan.Node]().PkgPath()
)

// digestOf returns the stored name of a sentinel of the program that is not a result of errors.New, or "". Such a
// sentinel is a constant, or a result of fmt.Errorf that wraps only other sentinels of the program. A wrapper that is
// made for one failure looks the same, so it has a name too.
func digestOf(err error) string {
	identity := constantIdentity(err)
	if identity == "" && isOwnWrapper(err) {
		identity = "%w\x00" + err.Error()
	}
	if identity == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(identity))
	return string(sum[:digestSize])
}

// isOwnWrapper is false for the sentinels of Banyan, which each wrap a registered, standard or reserved one.
func isOwnWrapper(err error) bool {
	if !slices.Contains(wrapperTypes, reflect.TypeOf(err)) {
		return false
	}
	for cause := range failure.Causes(err) {
		isWrapper := slices.Contains(wrapperTypes, reflect.TypeOf(cause))
		if !isWrapper && !matchesByText(cause) && constantIdentity(cause) == "" {
			return false
		}
	}
	return true
}

// constantIdentity returns the type and the value of an error that is a string, an integer or an empty struct, or "".
func constantIdentity(err error) string {
	v := reflect.ValueOf(err)
	var value string
	switch {
	case v.Kind() == reflect.String:
		value = v.String()
	case v.CanInt():
		value = strconv.FormatInt(v.Int(), 10)
	case v.CanUint():
		value = strconv.FormatUint(v.Uint(), 10)
	case v.Kind() != reflect.Struct || v.NumField() > 0:
		return ""
	}
	if isJudgedBy(v.Type().PkgPath()) || slices.Contains(standard, err) {
		return ""
	}
	return v.Type().PkgPath() + "." + v.Type().Name() + "\x00" + value
}

// isJudgedBy reports whether Banyan acts on the errors of a package, which must then be those of its own node. The
// numbers of package syscall also differ between systems.
func isJudgedBy(pkg string) bool {
	inModule := pkg == modulePath || strings.HasPrefix(pkg, modulePath+"/")
	return pkg == "syscall" || inModule && !strings.HasSuffix(pkg, "_test")
}
