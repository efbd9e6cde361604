// Package deps tests the structure of the module: the order of its layers (layers_test.go), the purity of its core,
// the sizes of functions and files, the one function that deletes disks, that no pattern is compiled at the start, and
// that nothing decides by the text of a host's error. The tests parse the files in process, so that a cached result
// never hides a broken rule.
package deps
