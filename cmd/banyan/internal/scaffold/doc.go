// SPDX-License-Identifier: Apache-2.0

// Package scaffold writes the files of a new service for "banyan new".
package scaffold
