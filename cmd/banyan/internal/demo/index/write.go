// SPDX-License-Identifier: Apache-2.0

package index

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
)

// maxTrouble limits Summary.Trouble.
const maxTrouble = 10

// Summary describes an index.
type Summary struct {
	Files      int
	Skipped    int      // files that are binary or too large
	Unreadable int      // files
	Problems   int      // directories that could not be read
	Trouble    []string // the first paths that could not be read, with the reasons
	Words      uint64   // occurrences
	Distinct   uint64
	Bytes      int64  // of the index
	Digest     string // SHA-256 of the index, in hexadecimal
}

// Write writes an index. files has a result for each file of the plan, and shards has the results of Reduce.
//
// Fields are separated by tabs, and words are sorted by their bytes:
//
//	banyan index 1
//	file <number> <status> <words> <path> [<reason>]        for each file, by path
//	problem <path> <reason>                                 for each directory that could not be read
//	<word> <occurrences> <number of files> <file>:<occurrences>,...
//	total <files> <words> <distinct words>
func Write(w io.Writer, plan *Plan, files []FileResult, shards [][]byte) (Summary, error) {
	if len(files) != len(plan.Files) {
		return Summary{}, fmt.Errorf("%d files were counted, but the directory has %d", len(files), len(plan.Files))
	}
	out := bytes.NewBufferString("banyan index 1\n")
	sum := writeFiles(out, plan, files)
	var lines [][]byte
	for _, shard := range shards {
		lines = slices.AppendSeq(lines, bytes.Lines(shard))
	}
	slices.SortFunc(lines, bytes.Compare) // by word, because a tab sorts before any letter
	for _, line := range lines {
		_, e, err := parseLine(line)
		if err != nil {
			return Summary{}, err
		}
		sum.Distinct++
		sum.Words += e.occurrences
		out.Write(line)
	}
	fmt.Fprintf(out, "total\t%d\t%d\t%d\n", sum.Files, sum.Words, sum.Distinct)
	sum.Bytes = int64(out.Len())
	sum.Digest = fmt.Sprintf("%x", sha256.Sum256(out.Bytes()))
	_, err := out.WriteTo(w)
	return sum, err
}

func writeFiles(out *bytes.Buffer, plan *Plan, files []FileResult) Summary {
	sum := Summary{Files: len(files), Problems: len(plan.Problems)}
	for i, file := range files {
		path := clean(plan.Files[i].Path)
		fmt.Fprintf(out, "file\t%d\t%v\t%d\t%s", i, file.Status, file.Words, path)
		switch file.Status {
		case Unreadable:
			sum.Unreadable++
			sum.Trouble = append(sum.Trouble, path+": "+clean(file.Why))
			fmt.Fprintf(out, "\t%s", clean(file.Why))
		case Binary, TooLarge:
			sum.Skipped++
		}
		out.WriteByte('\n')
	}
	for _, problem := range plan.Problems {
		sum.Trouble = append(sum.Trouble, strings.ReplaceAll(problem, "\t", ": "))
		fmt.Fprintf(out, "problem\t%s\n", problem)
	}
	sum.Trouble = sum.Trouble[:min(len(sum.Trouble), maxTrouble)]
	return sum
}

// clean escapes the characters that separate fields and lines.
var clean = strings.NewReplacer(`\`, `\\`, "\t", `\t`, "\n", `\n`, "\r", `\r`).Replace
