// SPDX-License-Identifier: Apache-2.0

// Package revision numbers the interface between this module and the contrib modules.
//
// Each contrib module that imports an internal package states its revision in its own package internal/fit, which is
// compiled first. With any other revision the build fails there, with one error that names the remedy.
//
// Raise Number with each release. Keep the directory of a package that contrib has imported, because the go command
// reports a missing package before it compiles anything.
package revision

// Number is the current revision.
const Number = 6
