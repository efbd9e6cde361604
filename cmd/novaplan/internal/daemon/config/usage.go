package config

import (
	"errors"
	"time"

	"github.com/zclconf/go-cty/cty"
)

const defaultUsageInterval = 30 * time.Second

// setUsageInterval allows at most a minute, because the graphs have a point for each.
func setUsageInterval(r *reader, v cty.Value) error {
	d, _ := time.ParseDuration(v.AsString()) // A mistake gives 0.
	if v.AsString() == "never" {
		d = -1
	} else if d < time.Second || d > time.Minute {
		return errors.New(`want a duration from "1s" to "1m", or "never"`)
	}
	r.c.UsageInterval = d
	return nil
}
