// SPDX-License-Identifier: Apache-2.0

// Package index implements the demo's computation, without processes: an inverted index of a tree of text files. For
// each word, it records the files that contain the word and the number of occurrences.
//
// The index can be built in two ways that share only the tokenizer and the output format:
//
//	plain, err := index.Plain(ctx, dir, w)               // sequentially, with one map
//
//	plan, err := index.Walk(dir)                         // the list of files, split into pieces
//	result := index.Compute(piece, first, texts, shards) // any piece, anywhere, in any order, more than once
//	shard.Apply(piece, result.Segments[k])               // one shard applies its segment; idempotent
//	index.Merge(w, ...)                                  // merges all shards
//
// # Words
//
// A word is a run of Unicode letters, digits and underscores, in UTF-8, that starts with a letter or an underscore. It
// is converted to lower case. Runs longer than MaxWord bytes are ignored. Invalid UTF-8 separates words.
//
// # Files
//
// Every regular file under the directory is indexed. Symbolic links, and directories whose name starts with a dot, are
// skipped. Binary files (a NUL in the first 8,000 bytes, as in git) and files over MaxFile bytes are listed in the
// index's file table, but their words are not counted. Unreadable files are listed too, with the error.
//
// # Guarantees
//
// Results depend only on the contents of the files: not on the worker, the order, the number of shards or the split
// into pieces. Decoding checks every length, so a corrupt segment causes an error, never a panic.
//
// # Concurrency
//
// A Plan is immutable and may be shared. A Shard is not safe for concurrent use.
package index
