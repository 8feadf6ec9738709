// SPDX-License-Identifier: Apache-2.0

// Package dbhook has the types of the internals that package db grants: see package friend.
package dbhook
