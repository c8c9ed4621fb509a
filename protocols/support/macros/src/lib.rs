//! [`macro@dyn_async`]: async methods for trait objects.
//!
//! It does the job of the `async-trait` crate. That one gives each method `where` clauses with lifetimes, and
//! under those rustc 1.95 does not reuse its proofs that a type is `Send` or `Sync`. It then walks all types of
//! a node again for each method, which took most of the time to compile the program. This macro adds no clauses.

use proc_macro::TokenStream;
use quote::quote;
use syn::{
    Attribute, Block, Error, FnArg, Ident, ImplItem, Item, Lifetime, ParenthesizedGenericArguments,
    Receiver, ReturnType, Signature, TraitItem, Type, TypeReference, parse_macro_input,
    parse_quote, visit_mut::VisitMut,
};

/// Makes each `async fn` of a trait, or of its implementation, return a boxed future.
///
/// The future is `Send`, unless the attribute is `#[dyn_async(local)]`. All references among the parameters get
/// one lifetime, which is also the future's. A parameter that the body does not use is dropped at the call.
///
/// ```
/// use pagi_macros::dyn_async;
///
/// #[dyn_async]
/// trait Greeter: Sync {
///     async fn greet(&self, name: &str) -> String;
/// }
///
/// struct Polite;
///
/// #[dyn_async]
/// impl Greeter for Polite {
///     async fn greet(&self, name: &str) -> String {
///         format!("Good day, {name}")
///     }
/// }
///
/// let greeter: &dyn Greeter = &Polite;
/// let mut context = std::task::Context::from_waker(std::task::Waker::noop());
/// let greeting = greeter.greet("Ada").as_mut().poll(&mut context);
/// assert_eq!(greeting, "Good day, Ada".to_owned().into());
/// ```
#[proc_macro_attribute]
pub fn dyn_async(option: TokenStream, item: TokenStream) -> TokenStream {
    let is_send = match parse_macro_input!(option as Option<Ident>) {
        None => true,
        Some(option) if option == "local" => false,
        Some(other) => return refuse(&other, "the only option is `local`"),
    };
    let mut item = parse_macro_input!(item as Item);
    match &mut item {
        Item::Trait(definition) => {
            for item in &mut definition.items {
                if let TraitItem::Fn(method) = item {
                    let body = method.default.as_mut();
                    box_future(&mut method.attrs, &mut method.sig, body, is_send);
                }
            }
        }
        Item::Impl(implementation) => {
            for item in &mut implementation.items {
                if let ImplItem::Fn(method) = item {
                    let body = Some(&mut method.block);
                    box_future(&mut method.attrs, &mut method.sig, body, is_send);
                }
            }
        }
        other => return refuse(other, "this belongs on a trait or on an `impl` of one"),
    }
    quote!(#item).into()
}

fn refuse(place: &impl quote::ToTokens, why: &str) -> TokenStream {
    Error::new_spanned(place, why).into_compile_error().into()
}

/// Turns an async method into one that returns a boxed future; leaves other methods as they are.
fn box_future(
    attributes: &mut Vec<Attribute>,
    signature: &mut Signature,
    body: Option<&mut Block>,
    is_send: bool,
) {
    if signature.asyncness.take().is_none() {
        return;
    }
    let output: Type = match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => (**output).clone(),
    };
    let send = is_send.then(|| quote!(+ Send));
    signature.generics.params.insert(0, parse_quote!('call));
    signature.output = parse_quote! {
        -> ::std::pin::Pin<Box<dyn Future<Output = #output> #send + 'call>>
    };
    let name_lifetimes = |input: &mut FnArg| CallLifetime.visit_fn_arg_mut(input);
    signature.inputs.iter_mut().for_each(name_lifetimes);
    attributes.push(parse_quote!(#[allow(clippy::type_complexity)]));
    if let Some(body) = body {
        let statements = &body.stmts;
        *body = parse_quote!({
            Box::pin(async move {
                // An async block has no declared type, and `?` and `return` in it need one.
                if let Some(typed) = None::<#output> {
                    return typed;
                }
                #(#statements)*
            })
        });
    }
}

/// Names the lifetime `'call` wherever a parameter leaves one out.
struct CallLifetime;

impl VisitMut for CallLifetime {
    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let Some((_, lifetime)) = &mut receiver.reference {
            lifetime.get_or_insert_with(|| parse_quote!('call));
        }
        self.visit_type_mut(&mut receiver.ty);
    }

    // What a reference points to outlives it anyway, so that keeps its own lifetimes.
    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference
            .lifetime
            .get_or_insert_with(|| parse_quote!('call));
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('call);
        }
    }

    // The parameters of `Fn(&str)` have lifetimes of their own.
    fn visit_parenthesized_generic_arguments_mut(&mut self, _: &mut ParenthesizedGenericArguments) {
    }
}
