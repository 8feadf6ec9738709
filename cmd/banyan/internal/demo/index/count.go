// SPDX-License-Identifier: Apache-2.0

package index

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"strconv"
)

// maxSegment is the size in bytes at which Map begins a new segment, so that each fits into a transaction.
const maxSegment = 1 << 20

// FileResult is the outcome for one file.
type FileResult struct {
	Status Status
	Words  uint64
	Why    string // if Status is Unreadable
}

// Segment has the lines of some words of one piece and shard, in the format of the index.
type Segment struct {
	Shard int
	Lines []byte
}

// Map counts the words of a piece, whose first file has the number first.
func Map(first int, texts []Text, shards int) (files []FileResult, segments []Segment) {
	words := vocabulary{}
	for i, text := range texts {
		files = append(files, words.addFile(first+i, text))
	}
	open := make([][]byte, shards)
	for _, word := range slices.Sorted(maps.Keys(words)) { // sorted, so that each attempt returns the same segments
		shard := int(crc32.ChecksumIEEE([]byte(word))) % shards
		if len(open[shard]) >= maxSegment {
			segments = append(segments, Segment{shard, open[shard]})
			open[shard] = nil
		}
		open[shard] = words.appendLine(open[shard], word)
	}
	for shard, lines := range open {
		if len(lines) > 0 {
			segments = append(segments, Segment{shard, lines})
		}
	}
	return files, segments
}

// Reduce combines the segments of a shard, concatenated in the order of their pieces, into one line for each word.
func Reduce(segments []byte) ([]byte, error) {
	words := vocabulary{}
	for line := range bytes.Lines(segments) {
		word, e, err := parseLine(line)
		if err != nil {
			return nil, err
		}
		words.add(word, e)
	}
	return words.lines(), nil
}

// Sequential writes the index of dir, without pieces or shards.
func Sequential(ctx context.Context, dir string, w io.Writer) (Summary, error) {
	plan, err := Walk(dir)
	if err != nil {
		return Summary{}, err
	}
	words := vocabulary{}
	var files []FileResult
	for i, file := range plan.Files {
		if err := ctx.Err(); err != nil {
			return Summary{}, err
		}
		files = append(files, words.addFile(i, Read(dir, file.Path)))
	}
	return Write(w, plan, files, [][]byte{words.lines()})
}

// entry says where a word occurs.
type entry struct {
	occurrences, files uint64
	postings           []byte // FILE:OCCURRENCES, separated by commas
}

type vocabulary map[string]*entry

func (v vocabulary) add(word string, more entry) {
	e := v[word]
	if e == nil {
		e = &entry{}
		v[word] = e
	} else {
		e.postings = append(e.postings, ',')
	}
	e.postings = append(e.postings, more.postings...)
	e.occurrences += more.occurrences
	e.files += more.files
}

func (v vocabulary) addFile(number int, text Text) FileResult {
	result := FileResult{Status: text.Status, Why: text.Why}
	counts := map[string]*uint64{} // of pointers, because an assignment to the map would copy the word
	Words(text.Data, func(word []byte) {
		if n := counts[string(word)]; n != nil {
			*n++
		} else {
			counts[string(word)] = new(uint64(1))
		}
	})
	prefix := fmt.Appendf(make([]byte, 0, 32), "%d:", number)
	for word, n := range counts {
		v.add(word, entry{occurrences: *n, files: 1, postings: strconv.AppendUint(prefix, *n, 10)})
		result.Words += *n
	}
	return result
}

// lines returns the line of each word, in no order.
func (v vocabulary) lines() (lines []byte) {
	for word := range v {
		lines = v.appendLine(lines, word)
	}
	return lines
}

func (v vocabulary) appendLine(b []byte, word string) []byte {
	e := v[word]
	return fmt.Appendf(b, "%s\t%d\t%d\t%s\n", word, e.occurrences, e.files, e.postings)
}

func parseLine(line []byte) (word string, e entry, err error) {
	fields := bytes.SplitN(bytes.TrimSuffix(line, []byte("\n")), []byte("\t"), 4)
	if len(fields) < 4 {
		return "", e, fmt.Errorf("invalid index line %.80q", line)
	}
	e.postings = fields[3]
	e.occurrences, err = strconv.ParseUint(string(fields[1]), 10, 64)
	if err == nil {
		e.files, err = strconv.ParseUint(string(fields[2]), 10, 64)
	}
	return string(fields[0]), e, err
}
