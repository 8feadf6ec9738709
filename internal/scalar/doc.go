// SPDX-License-Identifier: Apache-2.0

// Package scalar writes and reads scalar records: structs that travel as {tag, Field...} and have only integers,
// floats, booleans, strings and byte slices.
//
// Such a record runs no code of the user's, and its size is known before it is written. So a sender can write it
// straight into the buffer of a link. The bytes are those of package etf, which also decides what is scalar. Whatever
// this package declines is left to etf, which can say why.
package scalar
