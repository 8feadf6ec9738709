// SPDX-License-Identifier: Apache-2.0

// Package place holds the black-box tests of package place. It exports nothing.
package place
