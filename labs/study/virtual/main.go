// Command virtual runs the experiments of package study in virtual time. "labs study" builds and
// starts it.
package main

import "tinykv/labs/study"

func main() { study.Virtual.Main() }
