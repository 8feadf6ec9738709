// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Rules is what decoding needs to know beyond the type. The nil Rules drops nothing and knows no earlier builds.
type Rules struct {
	dropped map[*plan][]string
	orders  map[*plan][][]string // of the fields of a struct in earlier builds, oldest first
}

func (r *Rules) drops(p *plan, name string) bool {
	return r != nil && slices.Contains(r.dropped[p], name)
}

func (r *Rules) ordersOf(p *plan) [][]string {
	if r == nil {
		return nil
	}
	return r.orders[p]
}

// Rules resolves the paths of dropped fields, such as "Lines.Tax", and takes note of earlier schemas, oldest first.
func (t *Type) Rules(dropped []string, earlier []Schema) (*Rules, error) {
	r := &Rules{map[*plan][]string{}, map[*plan][][]string{}}
	for _, path := range dropped {
		p, name, err := resolve(t.plan, path)
		if err != nil {
			return nil, fmt.Errorf("invalid path %q: %w", path, err)
		}
		r.dropped[p] = append(r.dropped[p], name)
	}
	for _, s := range earlier {
		s.align(t.plan, func(i int, p *plan, _ location) bool {
			order := s.shapes[i].Order
			if order != nil && !slices.ContainsFunc(r.orders[p], func(o []string) bool { return slices.Equal(o, order) }) {
				r.orders[p] = append(r.orders[p], order)
			}
			return true
		})
	}
	return r, nil
}

// resolve returns the struct or interface that a path ends in, and the last name. Names may contain dots.
func resolve(p *plan, path string) (*plan, string, error) {
	p = p.inner()
	if path == "" || len(p.named()) == 0 && p.class != classStruct && p.class != classInterface {
		return nil, "", fmt.Errorf("%v has no field %q", p.typ, path)
	}
	for _, f := range p.named() {
		if f.name == path {
			return nil, "", fmt.Errorf("%v still has %s: remove it, or store it under another name with a tag", p.typ, path)
		}
	}
	for _, f := range p.named() {
		if rest, ok := strings.CutPrefix(path, f.name+"."); ok {
			return resolve(f.plan, rest)
		}
	}
	for name, t := range typereg.Stored() { // the content of an any
		if rest, ok := strings.CutPrefix(path, name+"."); ok && p.class == classInterface {
			if content, err := dynamicPlan(t); err == nil {
				return resolve(content, rest)
			}
		}
	}
	if strings.ContainsAny(path, "[] ") {
		return nil, "", fmt.Errorf("write the stored names with dots between them, as in %q", "Lines.Tax")
	}
	return p, path, nil
}

// familyOfItem returns the family of the class that wrote an item, or "".
func familyOfItem(item []byte) class {
	r := reader{rest: item}
	switch first := r.peek(); {
	case r.major() <= majorNegative || first == headFloat32 || first == headFloat64:
		return classFloat
	case first == itemTrue || first == itemFalse:
		return classBool
	case r.acceptTag(tagTime):
		return classTime
	case r.acceptTag(tagTable):
		return classMap
	case r.acceptTag(tagTerm):
		return map[etf.Kind]class{etf.KindInt: classFloat, etf.KindFloat: classFloat, etf.KindBinary: classString,
			etf.KindList: classList, etf.KindString: classList, etf.KindMap: classMap, etf.KindTuple: classStruct,
			etf.KindAtom: classBool}[termReader(r.bytes()).Peek()]
	}
	return map[byte]class{majorText: classString, majorBytes: classBytes, majorArray: classList, majorMap: classMap,
		majorTag: classOpaque}[r.major()]
}

// fits reports whether a field of p could have written an item of the given family.
func (p *plan) fits(item class) bool {
	own := family(p.pointee().class)
	return own == item || own == classStruct && item == classMap
}
