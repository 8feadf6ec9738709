// SPDX-License-Identifier: Apache-2.0

package sentinel

import "reflect"

// names is written only while packages are initialized.
var names = map[error]string{}

// Name gives err a name, which is stored. Only the generated files sentinels.go call it.
func Name(name string, err error) { names[err] = name }

// NameOf returns the name of err itself, or "".
func NameOf(err error) string {
	if !reflect.ValueOf(err).Comparable() {
		return ""
	}
	return names[err]
}
