// SPDX-License-Identifier: Apache-2.0

// Package index implements the demo's computation, without processes: an inverted index of a tree of text files. For
// each word, it records the files that contain the word and the number of occurrences.
//
// [Sequential] builds the index in one goroutine. These steps build the same bytes, and can run on several nodes:
//
//	plan, err := index.Walk(dir)                        // list the files, and split them into pieces
//	files, segments := index.Map(first, texts, shards)  // for each piece
//	lines, err := index.Reduce(segmentsOfShard)         // for each shard
//	summary, err := index.Write(w, plan, files, shards) // once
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
package index
