package config

import (
	"fmt"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/tuning"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec/lang"
)

// minRequestMemory leaves room for a small fleet's plan, in bytes.
const minRequestMemory = 64 << 20

// RequestBudget is the budget of the requests in flight, in bytes.
func (c *Config) RequestBudget() int64 {
	if c.RequestMemory != 0 {
		return c.RequestMemory
	}
	return max(minRequestMemory, min(tuning.AllowedMemory()/2, api.DefaultRequestMemory))
}

func setRequestMemory(r *reader, v cty.Value) error {
	size, err := lang.ParseSize(v.AsString())
	if err != nil {
		return err
	}
	r.c.RequestMemory = int64(size) << 20
	if r.c.RequestMemory < minRequestMemory {
		return fmt.Errorf("%q: want %dMiB or more", v.AsString(), minRequestMemory>>20)
	}
	return nil
}
