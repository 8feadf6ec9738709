// SPDX-License-Identifier: Apache-2.0

// Package clip shortens texts.
package clip
