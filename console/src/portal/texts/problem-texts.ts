import { useTexts } from './texts.ts'

const en = {
  unanswered: 'The server did not answer, so this may not have been done. It is safe to try again.',
  changedMeanwhile:
    'Not saved: a setting that you have edited was changed in the meantime. Save again to apply your change anyway.',
  notAllowed: 'This link doesn’t allow that.',
  deliveryChanged: 'Nothing was done, because the state of this event has changed in the meantime.',
  badUrl: 'Enter a public address that begins with https://',
  tokenUrl: 'Token URL',
  longUrl: 'The URL can have at most 2,048 characters.',
  urlWithFragment:
    'The URL can’t contain a #, because what follows it is never sent. Remove that part, or write the # as %23.',
  malformedUrl:
    'Check the host and the port, and remove spaces and backslashes. If the URL has a password, enter it under Authentication instead.',
  misplacedStar: 'A * can only be at the end of a type, as in order.*',
  tooManyTypes: 'Choose at most 100 types, each with at most 256 characters.',
  unknownType: 'One of these event types doesn’t exist. Check their spelling.',
  chooseOne: 'Choose at least one type.',
  typeNotOffered: 'Some of these event types aren’t available to you. Remove them, and save again.',
  otherTypes:
    'This endpoint also gets event types that aren’t available here, so you can’t resend a whole period. You can still send each event again.',
  formatElsewhere:
    'This page can’t create requests in this endpoint’s format. To try the endpoint, trigger a real event.',
  credentialsAgain:
    'The URL points to another server. Enter the authentication and headers again, or remove them.',
  badAuth:
    'Check the authentication. A user name can’t contain a colon. Use only one of these: this setting, a password in the URL, an Authorization header.',
  badHeaders:
    'Write each header as name: value, in ASCII. Names such as Host and webhook-id are reserved. Content-Type can only be application/json; charset=utf-8.',
}

export type ProblemTexts = typeof en

const others: Partial<Record<string, ProblemTexts>> = {
  de: {
    unanswered:
      'Der Server hat nicht geantwortet, daher wurde dies vielleicht nicht ausgeführt. Sie können es gefahrlos noch einmal versuchen.',
    changedMeanwhile:
      'Nicht gespeichert: Eine Einstellung, die Sie bearbeitet haben, wurde inzwischen geändert. Speichern Sie erneut, um Ihre Änderung trotzdem zu übernehmen.',
    notAllowed: 'Dieser Link erlaubt das nicht.',
    deliveryChanged:
      'Es wurde nichts getan, weil sich der Zustand dieses Ereignisses inzwischen geändert hat.',
    badUrl: 'Geben Sie eine öffentliche Adresse ein, die mit https:// beginnt',
    tokenUrl: 'Token-URL',
    longUrl: 'Die URL darf höchstens 2.048 Zeichen haben.',
    urlWithFragment:
      'Die URL darf kein # enthalten, denn was darauf folgt, wird nie gesendet. Entfernen Sie diesen Teil, oder schreiben Sie das # als %23.',
    malformedUrl:
      'Prüfen Sie Host und Port, und entfernen Sie Leerzeichen und Backslashes. Enthält die URL ein Passwort, geben Sie es stattdessen unter „Authentifizierung“ ein.',
    misplacedStar: 'Ein * darf nur am Ende eines Typs stehen, wie in order.*',
    tooManyTypes: 'Wählen Sie höchstens 100 Typen mit jeweils höchstens 256 Zeichen.',
    unknownType: 'Einen dieser Ereignistypen gibt es nicht. Prüfen Sie die Schreibweise.',
    chooseOne: 'Wählen Sie mindestens einen Typ aus.',
    typeNotOffered:
      'Einige dieser Ereignistypen stehen Ihnen nicht zur Verfügung. Entfernen Sie sie, und speichern Sie erneut.',
    otherTypes:
      'Dieser Endpunkt erhält auch Ereignistypen, die hier nicht verfügbar sind. Darum können Sie keinen ganzen Zeitraum erneut senden, sondern nur einzelne Ereignisse.',
    formatElsewhere:
      'Diese Seite kann keine Anfragen im Format dieses Endpunkts erstellen. Lösen Sie zum Testen ein echtes Ereignis aus.',
    credentialsAgain:
      'Die URL zeigt auf einen anderen Server. Geben Sie Authentifizierung und Header erneut ein, oder entfernen Sie sie.',
    badAuth:
      'Prüfen Sie die Authentifizierung. Der Benutzername darf keinen Doppelpunkt enthalten. Verwenden Sie nur eines: diese Einstellung, ein Passwort in der URL oder einen Authorization-Header.',
    badHeaders:
      'Schreiben Sie jeden Header als Name: Wert, in ASCII. Namen wie Host und webhook-id sind reserviert. Content-Type kann nur application/json; charset=utf-8 sein.',
  },
  es: {
    unanswered:
      'El servidor no respondió, así que puede que esto no se haya hecho. Puedes volver a intentarlo sin riesgo.',
    changedMeanwhile:
      'No se ha guardado: un ajuste que has editado ha cambiado entretanto. Vuelve a guardar para aplicar tu cambio de todos modos.',
    notAllowed: 'Este enlace no lo permite.',
    deliveryChanged: 'No se ha hecho nada, porque el estado de este evento ha cambiado entretanto.',
    badUrl: 'Escribe una dirección pública que empiece por https://',
    tokenUrl: 'URL del token',
    longUrl: 'La URL puede tener 2048 caracteres como máximo.',
    urlWithFragment:
      'La URL no puede contener #, porque lo que sigue nunca se envía. Quita esa parte o escribe # como %23.',
    malformedUrl:
      'Revisa el host y el puerto, y quita los espacios y las barras invertidas. Si la URL tiene una contraseña, escríbela en «Autenticación».',
    misplacedStar: 'Un * solo puede ir al final de un tipo, como en order.*',
    tooManyTypes: 'Elige 100 tipos como máximo, de hasta 256 caracteres cada uno.',
    unknownType: 'Uno de estos tipos de evento no existe. Comprueba cómo están escritos.',
    chooseOne: 'Elige al menos un tipo.',
    typeNotOffered:
      'Algunos de estos tipos de evento no están disponibles para ti. Quítalos y vuelve a guardar.',
    otherTypes:
      'Este endpoint también recibe tipos de evento que no están disponibles aquí, así que no puedes reenviar un periodo entero. Sí puedes volver a enviar cada evento.',
    formatElsewhere:
      'Esta página no puede crear peticiones en el formato de este endpoint. Para probarlo, genera un evento real.',
    credentialsAgain:
      'La URL apunta a otro servidor. Vuelve a escribir la autenticación y las cabeceras, o quítalas.',
    badAuth:
      'Revisa la autenticación. El usuario no puede contener dos puntos. Usa solo una opción: este ajuste, una contraseña en la URL o una cabecera Authorization.',
    badHeaders:
      'Escribe cada cabecera como nombre: valor, en ASCII. Nombres como Host y webhook-id están reservados. Content-Type solo puede ser application/json; charset=utf-8.',
  },
  fr: {
    unanswered:
      'Le serveur n’a pas répondu, cette action n’a donc peut-être pas été effectuée. Vous pouvez réessayer sans risque.',
    changedMeanwhile:
      'Non enregistré : un réglage que vous avez modifié a changé entre-temps. Enregistrez à nouveau pour appliquer quand même votre modification.',
    notAllowed: 'Ce lien ne le permet pas.',
    deliveryChanged: 'Rien n’a été fait, car l’état de cet événement a changé entre-temps.',
    badUrl: 'Saisissez une adresse publique qui commence par https://',
    tokenUrl: 'URL du jeton',
    longUrl: 'L’URL ne peut pas dépasser 2 048 caractères.',
    urlWithFragment:
      'L’URL ne peut pas contenir de #, car ce qui suit n’est jamais envoyé. Retirez cette partie, ou remplacez # par %23.',
    malformedUrl:
      'Vérifiez l’hôte et le port, et retirez les espaces et les barres obliques inverses. Si l’URL contient un mot de passe, saisissez-le plutôt sous « Authentification ».',
    misplacedStar: 'Un * ne peut figurer qu’à la fin d’un type, comme dans order.*',
    tooManyTypes: 'Choisissez au plus 100 types, de 256 caractères au maximum chacun.',
    unknownType: 'L’un de ces types d’événement n’existe pas. Vérifiez leur orthographe.',
    chooseOne: 'Choisissez au moins un type.',
    typeNotOffered:
      'Certains de ces types d’événement ne vous sont pas proposés. Retirez-les, puis enregistrez à nouveau.',
    otherTypes:
      'Ce point de terminaison reçoit aussi des types d’événement qui ne sont pas proposés ici. Vous ne pouvez donc pas renvoyer toute une période, mais seulement chaque événement.',
    formatElsewhere:
      'Cette page ne peut pas créer de requêtes au format de ce point de terminaison. Pour le tester, déclenchez un événement réel.',
    credentialsAgain:
      'L’URL désigne un autre serveur. Saisissez à nouveau l’authentification et les en-têtes, ou retirez-les.',
    badAuth:
      'Vérifiez l’authentification. Le nom d’utilisateur ne peut pas contenir de deux-points. Utilisez un seul moyen : ce réglage, un mot de passe dans l’URL ou un en-tête Authorization.',
    badHeaders:
      'Écrivez chaque en-tête sous la forme nom: valeur, en ASCII. Les noms tels que Host et webhook-id sont réservés. Content-Type ne peut valoir que application/json; charset=utf-8.',
  },
}

/** Why an action has failed. The first page has no action, so it doesn't load these. */
export function useProblemTexts(): ProblemTexts {
  return others[useTexts().language] ?? en
}
