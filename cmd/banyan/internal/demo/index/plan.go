// SPDX-License-Identifier: Apache-2.0

package index

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"
)

// File is one file to index.
type File struct {
	Path string // below the directory, with slashes
	Size int64  // as it was found; only for the cut into pieces and the display
}

// Piece is the unit of work: the files First to Last-1.
type Piece struct {
	First, Last int
	Bytes       int64
}

// Plan is the list of work.
type Plan struct {
	Files    []File // sorted by path; a file's number is its place here
	Pieces   []Piece
	Bytes    int64
	Problems []string // directories that could not be read, with the reason
}

// The cut: about this many pieces, within these sizes, so that a lost one costs little and handing out does too.
const (
	wantPieces   = 240
	minPiece     = 2 << 10
	maxPiece     = 1 << 20
	maxPieceFile = 400
)

func noFile(dir string) error {
	return fmt.Errorf("%s holds no regular file to index: give another directory", dir)
}

// Check tells, without reading all of it as a rule, whether there is anything to index below dir: a word.
func Check(dir string) error {
	if _, err := os.ReadDir(dir); err != nil {
		return fmt.Errorf("the directory to index: %w", err)
	}
	files, words := 0, 0
	_ = walk(dir, func(rel string, d fs.DirEntry, err error) error { // what cannot be read Walk reports
		if err != nil || !d.Type().IsRegular() {
			return nil
		}
		files++
		Words(Read(dir, rel).Data, func([]byte) { words++ })
		if words > 0 {
			return fs.SkipAll
		}
		return nil
	})
	switch {
	case files == 0:
		return noFile(dir)
	case words == 0:
		return fmt.Errorf("%s holds no text with words in it: give another directory", dir)
	}
	return nil
}

// Holds reports whether a file in the directory at path would be among those to index below dir. The directory need
// not be there yet.
func Holds(dir, path string) bool {
	rel, err := filepath.Rel(resolved(dir), resolved(path))
	if err != nil || rel == ".." || strings.HasPrefix(rel, ".."+string(filepath.Separator)) {
		return false
	}
	for _, part := range strings.Split(rel, string(filepath.Separator)) {
		if part != "." && strings.HasPrefix(part, ".") {
			return false
		}
	}
	return true
}

// resolved is path without symbolic links, as far as it is there.
func resolved(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		return path
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolved(parent), filepath.Base(path))
	}
	return path
}

// ChangedSince is a file or directory below dir that was changed after t; "" if there is none.
func ChangedSince(dir string, t time.Time) (changed string) {
	_ = walk(dir, func(rel string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := d.Info(); err != nil || info.ModTime().After(t) { // one that is gone since has changed, too
			changed = rel
			return fs.SkipAll
		}
		return nil
	})
	return changed
}

// walk visits all below dir that may be indexed, by paths with slashes. Directories whose name begins with a dot are
// left out.
func walk(dir string, visit func(rel string, d fs.DirEntry, err error) error) error {
	dir = resolved(dir) // WalkDir does not follow a root that is a symbolic link, as GOROOT/src is on Debian
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		rel, rerr := filepath.Rel(dir, path)
		if rerr != nil {
			return rerr
		}
		if err == nil && d.IsDir() && rel != "." && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		return visit(filepath.ToSlash(rel), d, err)
	})
}

// Walk lists the files below dir. An unreadable directory below it is a Problem of the plan, dir itself an error.
func Walk(dir string) (*Plan, error) {
	if _, err := os.ReadDir(dir); err != nil {
		return nil, fmt.Errorf("the directory to index: %w", err)
	}
	p := &Plan{}
	err := walk(dir, func(rel string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			p.problem(rel, err)
		case d.Type().IsRegular():
			info, err := d.Info()
			if err != nil {
				p.problem(rel, err)
				return nil
			}
			p.Files = append(p.Files, File{rel, info.Size()})
			p.Bytes += info.Size()
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("listing the files of %s: %w", dir, err)
	}
	if len(p.Files) == 0 {
		return nil, noFile(dir)
	}
	sort.Slice(p.Files, func(i, j int) bool { return p.Files[i].Path < p.Files[j].Path })
	sort.Strings(p.Problems)
	p.cut()
	return p, nil
}

func (p *Plan) problem(path string, err error) {
	p.Problems = append(p.Problems, clean(path)+"\t"+clean(unreadable(err).Why))
}

// cut makes the pieces.
func (p *Plan) cut() {
	size := min(max(p.Bytes/wantPieces, minPiece), maxPiece)
	var c Piece
	for i, f := range p.Files {
		c.Last = i + 1
		c.Bytes += f.Size
		if c.Bytes >= size || c.Last-c.First >= maxPieceFile || i == len(p.Files)-1 {
			p.Pieces = append(p.Pieces, c)
			c = Piece{First: i + 1}
		}
	}
}

// Paths lists the files of a piece.
func (p *Plan) Paths(piece int) []string {
	c := p.Pieces[piece]
	paths := make([]string, 0, c.Last-c.First)
	for _, f := range p.Files[c.First:c.Last] {
		paths = append(paths, f.Path)
	}
	return paths
}
