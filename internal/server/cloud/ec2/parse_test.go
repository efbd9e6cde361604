package ec2

import (
	"bytes"
	"encoding/xml"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/novaplan/novaplan/spec"
)

func TestWildcards(t *testing.T) {
	for _, c := range []struct{ pattern, matches, not string }{
		{"web*", "web\n1", "aweb"}, {"w?b", "wb", "weeb"}, {"**?a", "a", "b"}, {`a\*`, "a*", "ab"},
		{`a\\*`, `a\b`, "ab"}, {`a\`, `a\`, "a"}, {"a|b", "a|b", "a"}, {"*?x", "x", "xy"}, {"", "", "a"},
	} {
		re, err := compileWildcards([]string{c.pattern, "other"})
		if err != nil || !re.MatchString(c.matches) || re.MatchString(c.not) {
			t.Errorf("%q is %v (%v): it must match %q and not %q", c.pattern, re, err, c.matches, c.not)
		}
	}
}

func TestListsAreInTheOrderOfTheirNumbers(t *testing.T) {
	p, err := parseParams("Id.10=c&Id.2=b&Id.3=b&Idx.1=x", "Id.1=a&X-Amz-Date=1")
	if got := strings.Join(p.list("Id"), ""); err != nil || got != "abc" || p.has("X-Amz-Date") {
		t.Errorf("got %q of %v, %v", got, p, err)
	}
}

func TestParametersTakeEffectOrAreRefused(t *testing.T) {
	takes := []string{"Id.N", "Count#", "Flag?", "Mode=plain"}
	for query, want := range map[string]string{
		"Id.1=a&Count=3&Flag=True&Mode=plain&Unused=": "", "Id=a": "UnknownParameter", "Id.01=a": "UnknownParameter",
		"Id.N=a": "UnknownParameter", "Id.1.Name=a": "UnknownParameter", "Flag%3F=x": "UnknownParameter",
		"Coun=1": "UnknownParameter", "Count=-1": "InvalidParameterValue", "Flag=1": "InvalidParameterValue",
		"Mode=fancy": "UnsupportedOperation", "Id.1=%ff": "InvalidCharacter", "Id.1=a;b": "MalformedQueryString",
		strings.Repeat("&", maxParams): "InvalidRequest",
	} {
		p, err := parseParams(query)
		if err == nil {
			err = p.check(takes)
		}
		if err == nil && want != "" || err != nil && asFailure(err).code != want {
			t.Errorf("%.40s: got %v, want %q", query, err, want)
		}
	}
}

// FuzzParameters reads any form as every action would, and writes its values back as XML.
func FuzzParameters(f *testing.F) {
	f.Add("Filter.1.Name=tag:Name&Filter.1.Value.1=w%3Fb*%5C&MaxResults=5")
	f.Add("Tag.1.Key=%3C%00%3E&Tag.1.Value=%5D%5D%3E&TagSpecification.1.Tag.1.Key=a&.=&InstanceType.Value=x")
	f.Add("IpProtocol=6&FromPort=0&ToPort=80&CidrIp=10.0.0.1%2F8&IpPermissions.1.IpProtocol=-1" +
		"&IpPermissions.1.Ipv6Ranges.1.CidrIpv6=::%2F0")
	actions := allActions()
	f.Fuzz(func(t *testing.T, form string) {
		p, err := parseParams(form)
		if err != nil {
			return
		}
		for _, a := range actions {
			_ = p.check(a.takes)
		}
		tags := map[string]string{}
		_ = addTags(tags, p)
		rules, _ := parseRules(p, spec.Ingress)
		for _, rule := range rules {
			if read, err := spec.ParseSecurityRule(rule.String()); err != nil || read != rule.SecurityRule {
				t.Errorf("%+v reads back as %+v, %v", rule, read, err)
			}
		}
		_, _, _ = (&request{params: p}).attributeToModify()
		item := fields{"tagSet", tagSet(p), "values", p.list("InstanceId")}
		if all, err := parseFilters(p, instanceListing.filters); err == nil {
			all.match(item)
		}
		var text bytes.Buffer
		writeDocument(&text, "Response", namespace, item)
		var read struct {
			Tags []struct{} `xml:"tagSet>item"`
		}
		if err := xml.Unmarshal(text.Bytes(), &read); err != nil || len(read.Tags) != len(p) {
			t.Errorf("%d tags of %d, %v: %s", len(read.Tags), len(p), err, &text)
		}
	})
}

// FuzzSignature checks that no made-up signature passes, and that what reaches the history is plain.
func FuzzSignature(f *testing.F) {
	sum := strings.Repeat("ab", 32)
	f.Add(algorithm+" Credential=NP1/20260131/r/ec2/aws4_request, SignedHeaders=host;x-amz-date, Signature="+sum,
		"20260131T235959Z", "Action=DescribeRegions")
	f.Add("", "", "X-Amz-Algorithm="+algorithm+"&X-Amz-Credential=NP1%2F20260131%2Fr%2Fec2%2Faws4_request"+
		"&X-Amz-Date=20260131T235959Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature="+sum)
	f.Fuzz(func(t *testing.T, authorization, date, query string) {
		r := &http.Request{
			Method: http.MethodGet, Host: "cloud", URL: &url.URL{Path: "/ec2/", RawQuery: query},
			Header: http.Header{"Authorization": {authorization}, "X-Amz-Date": {date}},
		}
		s, err := parseSignature(r)
		if err != nil {
			return
		}
		if s.matches(r, nil, "secret") || s.checkTime(s.at.Add(maxExpires+time.Second)) == nil ||
			!utf8.ValidString(s.key) || strings.ContainsAny(s.key, "\n\x1b") {
			t.Errorf("accepted %+v", s)
		}
	})
}
