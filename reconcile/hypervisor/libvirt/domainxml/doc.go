// Package domainxml converts definitions to libvirt's domain XML (Encode), parses the parts of that XML that novaplan
// uses (Decode), and edits the XML of existing domains (Retarget, Replug, Repin). It is pure: equal inputs give
// equal bytes.
//
// New domains are marshalled from the structs in schema.go. To pass a new setting to libvirt, add a field to
// hypervisor.Definition and an element to schema.go, and connect the two in Encode. Check properties.go first: an
// image property may already set the element.
//
// Existing domains are never round-tripped through structs, which would drop every element that the structs lack. Edits
// replace only the bytes that must change, which they find in the tree of package xmlpatch.
//
// What others have edited is found by comparing a domain with its Baseline; facts.go says what counts for that. Code
// that changes the XML of an existing domain passes the result through FollowChange, or its change would look like one
// made by hand.
package domainxml
