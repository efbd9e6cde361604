package lang

import "github.com/novaplan/novaplan/spec"

var precacheTable = newBodyTable("precache block",
	refsField("hosts", "host", func(p *spec.Precache) *[]spec.Address { return &p.Hosts }).
		withDefaultDoc("all").withDoc("hosts that cache the image"),
	refsField("pools", "pool", func(p *spec.Precache) *[]spec.Address { return &p.Pools }).
		withDefaultDoc("all").withDoc("pools that cache the image"),
)
