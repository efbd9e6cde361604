package main

import (
	"context"
	"fmt"
)

// confirmName has somebody type the name of what is about to go for good: a yes is typed too easily. given is what a
// script said instead.
func (c *cli) confirmName(ctx context.Context, name, given, what string) error {
	if given != "" {
		return c.sameName(given, name)
	}
	text, err := c.ask(ctx, fmt.Sprintf("\n%s Type %s to go on; anything else changes nothing: ", what, name),
		"-confirm says the name")
	if err != nil {
		return err
	}
	return c.sameName(text, name)
}

func (c *cli) sameName(given, name string) error {
	if given == name {
		return nil
	}
	c.note("That isn't %s. Nothing was changed.", name)
	return exit(exitError)
}
