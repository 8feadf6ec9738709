// SPDX-License-Identifier: Apache-2.0

// Package banyan_test has the black-box tests of the root package. The directory has only test files, so that it is
// not listed as a package.
package banyan_test
