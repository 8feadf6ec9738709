// SPDX-License-Identifier: Apache-2.0

package store

import (
	"os"
	"reflect"
	"testing"
)

func TestDeclaredSample(t *testing.T) {
	data, err := os.ReadFile("testdata/declared.json")
	if err != nil {
		t.Fatal(err)
	}
	want := Declared{"shop@a", []string{"web"}, []string{SchemaOwner("cart", true), SchemaOwner("scheduler", false)}, nil, nil}
	if got, err := parseDeclared(Schema{Data: data}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestDeclaredNamesSample(t *testing.T) {
	data, err := os.ReadFile("testdata/declared_names.json")
	if err != nil {
		t.Fatal(err)
	}
	want := Declared{Node: "shop@a", Names: []Name{{"consumer", "cart", "history", "feed"}, {"job", "", "", "mail"}}}
	if got, err := parseDeclared(Schema{Data: data}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestDeclaredHomesSample(t *testing.T) {
	data, err := os.ReadFile("testdata/declared_homes.json")
	if err != nil {
		t.Fatal(err)
	}
	want := []Name{{Sort: "database", Name: SchemaOwner("cart", true)}, {Sort: "store", Name: SchemaOwner("scheduler", false)}}
	if got, err := parseDeclared(Schema{Data: data}); err != nil || !reflect.DeepEqual(got.Homes, want) {
		t.Errorf("got %+v, %v; want %+v", got.Homes, err, want)
	}
}
