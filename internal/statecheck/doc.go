// SPDX-License-Identifier: Apache-2.0

// Package statecheck lets package service run the check of stored states that package place implements, without
// adding it to the API of place. It cannot import db or place, so their types appear as type parameters.
package statecheck
