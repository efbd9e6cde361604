package storagexml

import (
	"encoding/xml"
	"fmt"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// DecodeFileInfo returns the length and the times in a volume's XML.
func DecodeFileInfo(text string) (hypervisor.FileInfo, error) {
	var doc struct {
		Bytes    int64     `xml:"physical"`
		Modified timestamp `xml:"target>timestamps>mtime"`
		Changed  timestamp `xml:"target>timestamps>ctime"`
	}
	if err := xml.Unmarshal([]byte(text), &doc); err != nil {
		return hypervisor.FileInfo{}, fmt.Errorf("volume XML: %w", err)
	}
	return hypervisor.FileInfo{Bytes: doc.Bytes, Modified: int64(doc.Modified), Changed: int64(doc.Changed)}, nil
}

// timestamp is a time in nanoseconds. libvirt writes seconds and, unless they are zero, a point and nine digits.
type timestamp int64

func (t *timestamp) UnmarshalText(text []byte) error {
	seconds, fraction, _ := strings.Cut(string(text), ".")
	n, err := strconv.ParseFloat(seconds, 64)
	if err == nil && n > -9e9 && n < 9e9 { // A time beyond the year 2255, as a broken clock gives, counts as zero.
		var nanoseconds int64
		nanoseconds, err = strconv.ParseInt((fraction + "000000000")[:9], 10, 64)
		*t = timestamp(int64(n)*1e9 + nanoseconds)
	}
	return err
}
