package config

import (
	"time"

	"github.com/novaplan/novaplan/spec/lang"
)

// Period is a long duration in a setting or flag: "720h", "30d", or "never", which is 0.
type Period time.Duration

// Set reads a period.
func (p *Period) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil && text != "never" {
		if d, err = lang.ParseDuration(text); err != nil {
			return err
		}
	}
	*p = Period(d)
	return nil
}

// String formats the period as a default value in the help.
func (p *Period) String() string {
	if *p == 0 {
		return "0"
	}
	return time.Duration(*p).String()
}

// Type names the value in help.
func (*Period) Type() string { return "duration" }
