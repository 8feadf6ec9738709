// SPDX-License-Identifier: Apache-2.0

package turn

import "reflect"

// StateOf returns the type of the state of a supervisor.Spec, or nil if it is not a worker. It is set when package
// supervisor is initialized.
var StateOf func(spec any) reflect.Type //lint:any a supervisor.Spec
