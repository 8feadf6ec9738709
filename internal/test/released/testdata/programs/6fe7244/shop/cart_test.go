package main

import (
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service/servicetest"
)

// What was answered survives the node that has answered it.
func TestCartSurvivesItsNode(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), carts.Of("ann"), AddItem{"tea"}); err != nil {
			t.Fatal(err)
		}
		node, err := carts.Where(c.On(0), "ann")
		if err != nil {
			t.Fatal(err)
		}
		lost := c.Number(node)
		c.Kill(lost)
		items, err := banyan.Call(c.On((lost+1)%3), carts.Of("ann"), AddItem{"milk"})
		if err != nil || len(items) != 2 {
			t.Errorf("the cart has %q, want tea and milk: %v", items, err)
		}
	}, carts)
}
