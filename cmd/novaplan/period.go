package main

import (
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/render"
	"github.com/novaplan/novaplan/spec/lang"
)

// period is the value of a flag that takes a long time: "720h", "30d", or "never", which is 0.
type period time.Duration

// Set reads a period.
func (p *period) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil && text != "never" {
		if d, err = lang.ParseDuration(text); err != nil {
			return err
		}
	}
	*p = period(d)
	return nil
}

// String is how help shows a default.
func (p *period) String() string {
	if *p == 0 {
		return "0"
	}
	return time.Duration(*p).String()
}

// Type names the value in help.
func (*period) Type() string { return "duration" }

// age says for people how long ago something was, in days when it was long.
func age(d time.Duration) string {
	if d >= 2*day {
		return render.Count(int(d/day), "day")
	}
	return render.Duration(int(max(d, 0) / time.Second))
}
