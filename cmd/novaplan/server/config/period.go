package config

import (
	"time"

	"github.com/novaplan/novaplan/spec/lang"
)

// Period is the value of a flag that takes a long time: "720h", "30d", or "never", which is 0.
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

// String is how help shows a default.
func (p *Period) String() string {
	if *p == 0 {
		return "0"
	}
	return time.Duration(*p).String()
}

// Type names the value in help.
func (*Period) Type() string { return "duration" }
