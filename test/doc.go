// SPDX-License-Identifier: Apache-2.0

// Package banyan holds the black-box tests of the root package. It exports nothing.
package banyan
