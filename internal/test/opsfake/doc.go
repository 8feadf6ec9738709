// SPDX-License-Identifier: Apache-2.0

// Package opsfake has backends of package ops for tests of the observer, metrics and health. They show states that a
// real layer does not reach on demand.
package opsfake
