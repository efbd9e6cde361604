// Package docs tests the documentation. It runs the commands and examples as written, follows links, and checks tables
// and function names against the code.
package docs
