// SPDX-License-Identifier: Apache-2.0

// Package archive extracts the data of released versions for tests.
package archive
