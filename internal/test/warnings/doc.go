// SPDX-License-Identifier: Apache-2.0

// Package warnings collects the warnings and errors that nodes log in a test.
package warnings
