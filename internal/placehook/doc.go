// SPDX-License-Identifier: Apache-2.0

// Package placehook has the types of the internals that package place grants: see package friend.
package placehook
