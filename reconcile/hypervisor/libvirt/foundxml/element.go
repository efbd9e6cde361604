package foundxml

import (
	"fmt"
	"strconv"

	"github.com/novaplan/novaplan/internal/xmlpatch"
)

func parse(text string) (*xmlpatch.Element, error) {
	root, err := xmlpatch.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("domain XML: %w", err)
	}
	return root, nil
}

// walkSettings visits an element and all below it, except the metadata of tools, which mean nothing to libvirt.
func walkSettings(top *xmlpatch.Element, visit func(*xmlpatch.Element)) {
	top.Walk(func(e *xmlpatch.Element) bool {
		if e.Local == "metadata" {
			return false
		}
		visit(e)
		return true
	})
}

// number returns an attribute as a number, or 0 if it is none.
func number(e *xmlpatch.Element, name string) int {
	n, _ := strconv.Atoi(e.Attr(name))
	return n
}
