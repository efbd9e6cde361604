// Package xmlpatch reads and edits XML documents, and keeps every byte that it isn't asked to change. It is pure.
//
// [Parse] returns the tree of a document. Code changes it by collecting a [Splice] for each change, and passing them to
// [Element.Document]. Users change it by path, with an [Edit]. The language and the drivers share the rules for edits
// of a libvirt domain; see [CheckForDomain].
//
// Edits and paths follow RFC 5261 in a small form. A path begins at the root, and must select exactly one element:
//
//	/domain/devices/video                    by name, with the prefix that the document uses
//	/domain/devices/input[2]                 the second of that name
//	/domain/devices/graphics[@type='vnc']    by an attribute
//	/domain/devices/disk[serial='root']      by the text of a child
//	/domain/devices/disk[target/@dev='vda']  by an attribute of a child
//	/domain/clock/@offset                    an attribute, for Set and Remove
package xmlpatch
