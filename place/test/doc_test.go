// SPDX-License-Identifier: Apache-2.0

// Package place_test has the black-box tests of package place. The directory has only test files, so that it is
// not listed as a package.
package place_test
