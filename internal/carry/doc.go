// SPDX-License-Identifier: Apache-2.0

// Package carry moves declared context values with messages. It also has the hooks by which package place takes part in
// interception, and those of "banyan trace".
package carry
