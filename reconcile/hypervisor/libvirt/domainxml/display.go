package domainxml

import (
	"encoding/xml"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// loopbackGraphics returns a display server that can be reached only from the host itself.
func loopbackGraphics(kind string) graphics {
	return graphics{Type: kind, AutoPort: "yes", Listen: graphicsListen{Type: "address", Address: "127.0.0.1"}}
}

// DisplayPort returns the port of a protocol's server in the XML of a running domain; 0 or less when it has none.
func DisplayPort(text string, protocol hypervisor.DisplayProtocol) (int, error) {
	var doc struct {
		Graphics []struct {
			Type string `xml:"type,attr"`
			Port int    `xml:"port,attr"`
		} `xml:"devices>graphics"`
	}
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return 0, fmt.Errorf("domain XML: %w", err)
	}
	for _, g := range doc.Graphics {
		if strings.EqualFold(g.Type, string(protocol)) {
			return g.Port, nil
		}
	}
	return 0, nil
}
