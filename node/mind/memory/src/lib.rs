//! What a twin was told, and the search in it.
