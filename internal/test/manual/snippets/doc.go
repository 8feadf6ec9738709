// SPDX-License-Identifier: Apache-2.0

// Package snippets compiles the Go blocks of the manual that are not part of an example. Each file is named after its
// page, and TestCodeInPages in internal/lint checks that the two match. The code is never run. Its functions are
// exported so that staticcheck does not report them as unused.
package snippets
