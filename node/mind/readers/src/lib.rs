//! Finds the numbers, times and places in a sentence.
